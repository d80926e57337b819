import { describe, expect, test } from '@jest/globals';
import { messagingProblemsOf } from '../../src/core/events/problems.ts';
import { PermanentError } from '../../src/index.ts';
import { Operator } from '../cli/support/operator.ts';
import { useJobs } from '../support/builders.ts';
import { owner, runOwner, type Fulfilment } from './support/stepped-jobs.ts';
import { everything, textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);
const operator = new Operator(on);
const restricted = { ...everything, maySignal: true, mayReadPayloads: false };
const page = { page: 'job', ...owner };
const shown = async (query: Record<string, string> = page) => textOf((await visitor.get(query, restricted)).text);

describe('a step with and without suffixes', () => {
  function charges(ran: string[]): Fulfilment {
    return async job => {
      for (const name of ['charge', 'charge:jan', 'charge:feb'] as const) {
        await job.step(name, () => void ran.push(name));
      }
      throw new PermanentError('out of stock');
    };
  }

  test('is told apart by its number if its suffix is hidden', async () => {
    await runOwner(on.jobs, charges([]));

    const text = await shown();

    // Once in the form, and once in the table.
    expect(text.match(/charge:‹hidden› \(step \d\)/g)).toEqual([2, 3, 2, 3].map(n => `charge:‹hidden› (step ${n})`));
    expect(text).not.toMatch(/jan|feb/);
  });

  test.each([
    [['1'], [], 'Nothing was changed'],
    [['1', '2'], [], 'Nothing was changed'],
    [['3'], ['charge:feb'], 'requeued'],
    [['1', '2', '3'], ['charge', 'charge:jan', 'charge:feb'], 'requeued'],
  ])('selected as %j runs %j again', async (redo, expected, notice) => {
    await runOwner(on.jobs, charges([]));
    const { revision } = (await on.jobs.scope(owner.scope).get(owner.id))!;
    const ran: string[] = [];

    const answer = await visitor.post(page, { action: 'retry', revision: String(revision), redo });
    await runOwner(on.jobs, charges(ran));

    expect(ran).toEqual(expected);
    expect(await visitor.noticeOf(answer)).toContain(notice);
  }); // prettier-ignore

  test('is counted by `show` before it suggests to redo the name', async () => {
    await runOwner(on.jobs, async job => {
      await job.step('charge:jan', () => {});
      await job.step('charge', () => Promise.reject(new Error('503')), { maxAttempts: 1 }).catch(() => {});
      await job.step('lines', () => {});
      throw new PermanentError('out of stock');
    });

    expect((await operator.types('show', owner.id)).out).toContain('To redo the step and 1 more of its name');
  });
});

describe('a signal with a hidden suffix', () => {
  const awaitApproval: Fulfilment = async job => {
    await job.waitForSignal(`approved:${job.payload.apiKey}`, { timeout: '1d' });
  };

  test("is shown as rejected to a restricted user, without the schema's message", async () => {
    await runOwner(on.jobs, awaitApproval);
    await on.jobs.scope(owner.scope).sendSignal(owner.id, 'approved:sk-12345678', { value: 'yes' });
    await runOwner(on.jobs, awaitApproval);

    expect(await shown()).toContain('A signal was rejected.');
    expect(await shown()).toContain('The job accepts approved:‹hidden› (step 1) once');
    expect(await shown()).not.toMatch(/boolean|12345678/);
  });

  test("can't be sent by the command that `show` prints, which would store another signal", async () => {
    await runOwner(on.jobs, awaitApproval);

    expect((await operator.types('show', owner.id)).out).toContain("'approved:‹hidden›' [JSON]");
    expect((await operator.types('signal', owner.id, 'approved:‹hidden›', 'true')).err).toContain('has a masked value');
    expect(await on.jobs.scope(owner.scope).steps(owner.id)).toHaveLength(1);
  });
});

test('a restricted user reads the problems whose texts can quote no data, and no others', async () => {
  const reporter = messagingProblemsOf(on.jobs).reporter();
  reporter.report('consumer_disconnected', 'The consumer of "orders" is disconnected from Kafka.');
  reporter.report('consumer_blocked', 'The broker says Lisbon.');
  reporter.report('consumer_of_later_version', 'Lisbon.');

  const text = await shown({ page: 'overview' }).finally(() => reporter.close());

  expect(text).toContain('is disconnected from Kafka');
  expect(text).toContain('See the log of its process');
  expect(text).not.toContain('Lisbon');
});
