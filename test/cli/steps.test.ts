import { expect, test } from '@jest/globals';
import { hostname } from 'node:os';
import { PermanentError, type JobSnapshot, type StepSnapshot } from '../../src/index.ts';
import { awaitLabels, failAfterSteps, owner, printLabel, runOwner } from '../dashboard/support/stepped-jobs.ts';
import { useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');
const operator = new Operator(on, { host: hostname() });

async function idsOf(...args: readonly string[]): Promise<string[]> {
  const { jobs } = JSON.parse((await operator.types('list', '--json', ...args)).out) as { jobs: JobSnapshot[] };
  return jobs.map(({ scope, id }) => `${scope} ${id}`).sort();
}

test('show prints the steps in order, and what the job waits for', async () => {
  await runOwner(on.jobs, awaitLabels);

  const { out } = await operator.types('show', owner.id);
  const { steps, why } = JSON.parse((await operator.types('show', owner.id, '--json')).out);

  expect(out.split('\n')[2]).toMatch(/the batch "labels".* use `list --batch-of`/);
  expect(out).toMatch(/^STEP +KIND +STATE .*DEADLINE +VALUE\ncharge +step +done .* \{"total":1250\}$/m);
  expect(out).toMatch(/^lines +iteration +done .* 3 pages: 2$/m);
  expect(out).toMatch(/^labels +batch +waiting .* 0 of 3 succeeded, 3 pending$/m);
  expect(out).toContain('run: list --batch-of=order-1 --scope=acme');
  expect(steps).toEqual(JSON.parse(JSON.stringify(await on.jobs.scope('acme').timeline(owner.id, { payload: true }))));
  expect(why).toMatchObject({ reason: 'due_later', step: { name: 'labels' } });
});

test('show prints the last 100 steps without large values, and --json prints everything', async () => {
  await runOwner(on.jobs, async job => {
    for (let index = 1; index < 120; index++) {
      await job.step(`charge:${index}`, () => 'v'.repeat(1000));
    }
    await job.step('lines', () => 'w'.repeat(900_000));
  });

  const { out } = await operator.types('show', owner.id);
  const { steps } = JSON.parse((await operator.types('show', owner.id, '--json')).out) as { steps: StepSnapshot[] };

  expect(out).toMatch(/VALUE\ncharge:21 .*\(large: use --json\)\nThese are the last 100 of 120 steps/s);
  expect(out.length).toBeLessThan(20_000);
  expect(steps).toHaveLength(120);
  expect(steps.at(-1)!.valueText).toHaveLength(900_002);
});

test('a terminal never interprets a step value', async () => {
  await runOwner(on.jobs, async job => void (await job.step('charge', () => 'a\u009b2J\u202e\u007f')));

  for (const args of [[], ['--json']]) {
    expect((await operator.types('show', owner.id, ...args)).out).toContain('a\\u009b2J\\u202e\\u007f');
  }
});

test("--batch-of selects the members in the owner's scope, and rejects an unknown or ambiguous owner", async () => {
  await runOwner(on.jobs, awaitLabels);
  await on.jobs.submit(printLabel.create({}, { scope: 'acme', id: 'label-9' }));

  expect(await idsOf('--batch-of', ' order-1')).toEqual(['acme label-1', 'acme label-2', 'acme label-3']);
  expect(await operator.types('list', '--batch-of', 'order-2')).toMatchObject({ code: 1, out: '' });

  await runOwner(on.jobs, awaitLabels, 'globex');
  expect(await operator.types('cancel', '--batch-of', 'order-1', '--yes')).toMatchObject({
    code: 2,
    err: expect.stringContaining('exists in 2 scopes'),
  });
});

test('cancel also cancels the members, and retry --batch-of brings them back', async () => {
  await runOwner(on.jobs, awaitLabels);
  await runOwner(on.jobs, awaitLabels, 'globex');
  await on.jobs.submit(printLabel.create({}, { scope: 'acme', id: 'label-9' }));

  await operator.types('cancel', owner.id, '--scope', 'acme');
  expect(await idsOf('--state', 'cancelled')).toEqual(['acme label-1', 'acme label-2', 'acme label-3', 'acme order-1']);

  await operator.types(
    'retry',
    '--attempts=new',
    '--batch-of',
    owner.id,
    '--scope',
    'acme',
    '--state',
    'cancelled',
    '--yes',
  );
  expect(await idsOf('--state', 'cancelled')).toEqual(['acme order-1']);
});

test('retry --redo runs the named steps again', async () => {
  const ran: string[] = [];
  await runOwner(on.jobs, failAfterSteps(ran));

  const { code } = await operator.types('retry', owner.id, '--redo', 'lines', '--redo', 'charge:2');
  await runOwner(on.jobs, failAfterSteps(ran));

  expect(code).toBe(0);
  expect(ran.slice(3)).toEqual(['lines', 'charge:2']);
});

test.each([
  ['a filter', ['--state', 'failed', '--redo', 'lines'], 'exactly one job ID'],
  ['two ids', [owner.id, 'order-2', '--redo', 'lines'], 'exactly one job ID'],
  ['a mistyped name', [owner.id, '--redo', 'lnes'], 'lnes'],
])('retry --redo with %s changes nothing', async (_, args, message) => {
  await runOwner(on.jobs, failAfterSteps([]));

  expect(await operator.types('retry', ...args, '--yes')).toMatchObject({
    code: 2,
    err: expect.stringContaining(message),
  });
  expect(await idsOf('--state', 'failed')).toEqual(['acme order-1']);
});

test('show names a caught failure, with a command that redoes a step of any name', async () => {
  const name = 'charge:jörg, a\u001b';
  await runOwner(on.jobs, async job => {
    await job
      .step(name, () => Promise.reject(new Error('declined')), { maxAttempts: 1 })
      .catch(() => job.step('lines', () => 1));
    throw new PermanentError('compensated');
  });

  const { out } = await operator.types('show', owner.id);

  expect(out).toMatch(/ERROR OF STEP charge:jörg, a\\u001b .*\n  Error: declined/);
  expect(out).toContain("retry --redo=$'charge:jörg, a\\x1b' --scope=acme order-1");
  await operator.types('retry', `--redo=${name}`, '--scope=acme', owner.id);
  expect(await on.jobs.scope('acme').steps(owner.id)).toMatchObject([{ name: 'lines' }]);
});

test('cancel-workflow cancels an owner and its members in one scope', async () => {
  await runOwner(on.jobs, awaitLabels);
  await runOwner(on.jobs, awaitLabels, 'globex');

  const { out } = await operator.types('cancel-workflow', owner.id, '--scope=acme', '--yes');

  expect(out).toContain('order-1 is cancelled; 3 descendants cancelled');
  expect(await idsOf('--state', 'cancelled')).toEqual(['acme label-1', 'acme label-2', 'acme label-3', 'acme order-1']);
});

test('cancel-workflow names the database before it asks for confirmation', async () => {
  await runOwner(on.jobs, awaitLabels);

  expect(await operator.types('cancel-workflow', owner.id)).toMatchObject({
    code: 2,
    err: expect.stringMatching(/^shop: order-1 and every unfinished job/),
  });
});

test.each(['show', 'cancel-workflow'])('%s says that an ID is empty', async command => {
  expect(await operator.types(command, ' ')).toMatchObject({ code: 1, err: '✗ The job ID is empty.\n' });
});

test.each([
  ['approved', '\ufeff approved '],
  ['approved:a ', ' approved:a '],
] as const)('signal finds %j despite whitespace outside its suffix', async (name, typed) => {
  await runOwner(on.jobs, async job => void (await job.waitForSignal(name, { timeout: '1d' })));

  expect((await operator.types('signal', owner.id, typed, '1')).code).toBe(0);
  expect(await on.jobs.scope('acme').steps(owner.id, { payload: true })).toMatchObject([{ name, valueText: '1' }]);
});

test('signal refuses the name of a sleep as a usage error', async () => {
  await runOwner(on.jobs, job => job.sleep('cool-off', '1h'));

  expect(await operator.types('signal', owner.id, 'cool-off')).toMatchObject({
    code: 2,
    err: expect.stringContaining("isn't waiting for the signal"),
  });
});

test('signal sends JSON to an awaited name, once', async () => {
  await runOwner(on.jobs, async job => void (await job.waitForSignal('approved:a b', { timeout: '1d' })));
  const send = async (...args: string[]) =>
    (await operator.types('signal', '--scope=acme', '--', owner.id, ...args)).code;

  expect((await operator.types('show', owner.id)).out).toContain("signal --scope=acme order-1 'approved:a b' [JSON]");
  expect(await send()).toBe(2);
  expect(await send('approved')).toBe(2);
  expect(await send('approved:a b', '{by:ann}')).toBe(2);
  expect(await send('approved:a b', '1', '2')).toBe(2);
  expect(await send('approved:a b', '\ufeff-1\r\n')).toBe(0);
  expect(await send('approved:a b', '2')).toBe(1);
  expect(await on.jobs.scope('acme').steps(owner.id, { payload: true })).toMatchObject([{ valueText: '-1' }]);
});
