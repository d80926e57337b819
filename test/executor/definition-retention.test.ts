import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import {
  defineJob,
  defineWorkflow,
  PermanentError,
  type AnyDefinition,
  type JobRetention,
  type Jobs,
} from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { Log } from './support/log.ts';
import { ManualClock } from './support/manual-clock.ts';
import { World } from './support/world.ts';

const [minute, hour, day] = [60_000, 3_600_000, 86_400_000];
const named = (name: string, retention?: JobRetention | false) => defineJob<null>()({ name, retention });
const [mail, poll] = [named('mail'), named('poll', { succeeded: '1h' })];

let clock: ManualClock;
beforeEach(() => void (clock = new ManualClock()));

describe('in memory', () => {
  let jobs: Jobs;
  beforeEach(() => void (jobs = new MemoryJobs({ clock, logger: new Log() }) as never));
  definitionsDecide(() => jobs);
});

forEachDriver(driver => {
  let world: World;
  beforeEach(async () => void (world = await World.open(driver, { clock })));
  afterEach(() => world.close());
  definitionsDecide(() => world.jobs);
});

test.each([
  [{ retention: '1h' }, "{ succeeded: '1h' }"],
  [{ retention: { succeeded: '59s' } }, 'at least one minute'],
  [{ retention: { succeeded: null } }, 'retention.succeeded'],
  [{ retention: { audit: '1d' } }, 'retention.audit'],
  [{ retention: { failed: '1h' }, onFailure: mail }, "at least '1d'"],
  [{ retention: { cancelled: '1h' }, onCancel: mail }, "at least '1d'"],
])('an invalid retention is refused (%#)', (options, message) => {
  expect(() => defineWorkflow<null>()({ name: 'order', ...(options as object) })).toThrow(message);
});

function definitionsDecide(jobsOf: () => Jobs): void {
  const submit = (definition: AnyDefinition, id = definition.name) => jobsOf().submit(definition.create(null, { id }));
  const left = async () => (await jobsOf().admin.list()).jobs.map(({ id }) => id).sort();
  /** Lets time pass, runs the jobs of a release, prunes, and stops. */
  const runAfter = async (ms: number, ...definitions: AnyDefinition[]) => {
    clock.advance(ms);
    const handlers = definitions.map(definition => jobsOf().handler(definition, () => {}));
    await jobsOf().executor({ handlers, lease: '1m' }).runUntilIdle();
    return left();
  };

  test("a definition's retention replaces the executor's for the states that it names, shorter or longer", async () => {
    const order = defineWorkflow.withDefaults({ retention: { succeeded: '60d' } })<null>()({ name: 'order' });
    const all = [mail, poll, order, named('charge', false)];
    for (const definition of all) await submit(definition);
    await submit(poll, 'cancelled');
    await submit(named('unhandled'));
    await jobsOf().cancel('cancelled');
    await jobsOf().cancel('unhandled');
    await runAfter(0, ...all);

    expect(await runAfter(59 * minute, ...all)).toContain('poll');
    expect(await runAfter(2 * minute, ...all)).toEqual(['cancelled', 'charge', 'mail', 'order', 'unhandled']);
    expect(await runAfter(30 * day, ...all)).toEqual(['charge', 'order']);
    expect(await runAfter(30 * day, ...all)).toEqual(['charge']);
  });

  test('another service keeps the jobs of a monthly worker for as long as their definition says', async () => {
    const report = named('report', { succeeded: '90d' });
    await submit(report);
    await runAfter(0, report);

    expect(await runAfter(40 * day, mail)).toEqual(['report']);
    expect(await runAfter(40 * day, mail)).toEqual(['report']);
    expect(await runAfter(11 * day, mail)).toEqual([]);
  });

  test('a shorter retention applies to new jobs at once, and a week later to those of the last release', async () => {
    await submit(poll, 'ancient');
    await runAfter(0, named('poll'));
    await submit(poll, 'old');
    await runAfter(29 * day, named('poll'));
    await submit(poll, 'new');
    await runAfter(5 * minute, poll);

    expect(await runAfter(2 * hour, poll)).toEqual(['ancient', 'old']);
    expect(await runAfter(6 * day, poll)).toEqual(['old']);
    expect(await runAfter(day, poll)).toEqual([]);
  });

  test('the longer retention of a running executor wins', async () => {
    const old = jobsOf().executor({
      handlers: [jobsOf().handler(named('poll'), () => {})],
      queues: ['other'],
      lease: '1d',
    });
    await old.start();
    await submit(poll);
    await runAfter(0, poll);

    const kept = await runAfter(2 * hour, poll).finally(() => old.stop());

    expect(kept).toEqual(['poll']);
  });

  test('after a rollback, the longer retention of the withdrawn release lasts another week', async () => {
    await submit(mail);
    await runAfter(0, named('mail', false));
    await runAfter(40 * day, named('mail', false));

    expect(await runAfter(6 * day, mail)).toEqual(['mail']);
    expect(await runAfter(2 * day, mail)).toEqual([]);
  });

  test('a former name and an older version get the retention of the definition that converts them', async () => {
    const older = [named('check'), named('poll')];
    const from = { '1': () => null, check: { '1': () => null } };
    for (const definition of older) await submit(definition);
    const current = defineJob<null>()({ name: 'poll', version: '2', from, retention: { succeeded: '1h' } });

    expect(await runAfter(0, current)).toEqual(['check', 'poll']);
    expect(await runAfter(2 * hour, current)).toEqual([]);
  });

  test('a result outlasts its retention until the child that reads it has run', async () => {
    const sum = defineJob<null, number>()({ name: 'sum', result: true, retention: { succeeded: '1m' } });
    const parent = sum.create(null, { id: 'sum' });
    await jobsOf().submit([parent, mail.create(null, { id: 'mail', after: [parent] })]);
    await jobsOf()
      .executor({ handlers: [jobsOf().handler(sum, () => 3)] })
      .runUntilIdle();

    expect(await runAfter(hour, sum)).toEqual(['mail', 'sum']);
    expect(await runAfter(day, sum, mail)).toEqual(['mail']);
  });

  test('`withDefaults()` supplies the states that a definition does not name', async () => {
    const define = (retention: JobRetention | false, name: string) =>
      defineJob.withDefaults({ retention })<null>()({ name, retention: { failed: '90d', succeeded: undefined } });
    const all = [define({ succeeded: '365d' }, 'a'), define(false, 'b')];
    for (const definition of all) await submit(definition);
    await runAfter(0, ...all);

    expect(await runAfter(31 * day, ...all)).toEqual(['a', 'b']);
  });

  test('a failed member stays for as long as its owner can be retried', async () => {
    const [jobs, member] = [jobsOf(), named('member', { failed: '1h' })];
    const owner = defineWorkflow<null>()({ name: 'owner', steps: ['stage', 'all'] });
    const fail = () => Promise.reject(new PermanentError('down'));
    const handlers = [
      jobs.handler(member, fail),
      jobs.handler(owner, async job => {
        await job.transactionalStep('stage', em => job.stageBatch(em, 'all', [member.create(null, { id: 'member' })]));
        await job.waitForBatch('all', { timeout: '1d' });
        await fail();
      }),
    ];
    await submit(owner);
    await jobs.executor({ handlers }).runUntilIdle();
    expect(await runAfter(2 * day, member)).toEqual(['member', 'owner']);

    await jobs.markSucceeded('owner');
    expect(await runAfter(day, member)).toEqual(['owner']);
  });

  test("the descendants that a failed job's retry would bring back stay for as long as that job", async () => {
    const child = named('child', { cancelled: '1h' });
    const after = (id: string, parent: string) => child.create(null, { id, after: [{ scope: '', id: parent }] });
    await jobsOf().submit([mail.create(null, { id: 'a' }), after('b', 'a'), after('c', 'b')]);
    const failing = jobsOf().handler(mail, () => Promise.reject(new PermanentError('down')));
    await jobsOf()
      .executor({ handlers: [failing] })
      .runUntilIdle();
    expect(await runAfter(2 * day, child)).toEqual(['a', 'b', 'c']);

    await jobsOf()
      .scope('')
      .purge({ states: ['failed'] }, { limit: 'all' });
    await runAfter(day, child);
    expect(await runAfter(day, child)).toEqual([]);
  });

  test('a job outlasts its retention while a rate limit counts its attempt', async () => {
    const limit = { key: () => 'bank', rate: { max: 1, per: '3h' } } as const;
    const charge = defineJob<null>()({ name: 'charge', limit, retention: { succeeded: '1m' } });
    await submit(charge);
    await runAfter(0, charge);

    expect(await runAfter(2 * hour, charge)).toEqual(['charge']);
    expect(await runAfter(day, charge)).toEqual([]);
  });

  test('a schedule whose last job was deleted does not show an earlier failure as its last state', async () => {
    await jobsOf().recurring.upsert('poll', { every: '1d', job: poll.create(null) });
    clock.advance(day);
    const failing = jobsOf().handler(poll, () => Promise.reject(new PermanentError('down')));
    await jobsOf()
      .executor({ handlers: [failing] })
      .runUntilIdle();
    expect(await jobsOf().recurring.get('poll')).toMatchObject({ lastState: 'failed' });

    expect(await runAfter(day, poll)).toHaveLength(2);
    expect(await runAfter(2 * hour, poll)).toHaveLength(1);

    expect(await jobsOf().recurring.get('poll')).toMatchObject({ lastState: null, lastJobId: null });
  });
}
