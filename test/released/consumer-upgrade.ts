// Follows the consumers' steps of docs/upgrading.md, with the code of 1.6.0 in a process of its own.
import { afterEach, beforeEach, expect } from '@jest/globals';
import { Log } from '../executor/support/log.ts';
import { hasCommit } from '../faults/matrix/harness/libraries.ts';
import * as library from '../faults/matrix/worker/library.ts';
import { textOf } from '../project/docs/support/pages.ts';
import { haveReplaysFinished } from '../project/docs/support/procedures.ts';
import type { Child } from '../support/child.ts';
import { testIf } from '../support/describe-with.ts';
import { createOrm, dropOrm, type Driver, type TestOrm } from '../support/orm.ts';
import { Trail, trailSchema } from '../support/trail.entity.ts';
import { until } from '../support/until.ts';
import { appOf, type Address, type App } from './consumer-app.ts';
import { spawnApp } from './remote-app.ts';

export interface Queue extends Address {
  send(key: string, document: string): Promise<void>;
}

interface Setup {
  readonly declare: () => Promise<Queue>;
  /** Whether the consumers of 1.6 must stop before the new ones start. */
  readonly stopsFirst?: boolean;
  /** @default true */
  readonly testsRollback?: boolean;
}

const release = '7817c9d6';
const test = testIf(hasCommit(release));
const consumer = 'billing';
const keys = ['a', 'b', 'c'];
/** How many messages the traffic keeps unhandled, so that each step meets some in flight. */
const backlog = 30;

export function testUpgrade(driver: Driver, { declare, stopsFirst = false, testsRollback = true }: Setup): void {
  let orm: TestOrm;
  let jobs: library.Jobs<TestOrm['em']>;
  let queue: Queue;
  let released: App;
  let child: Child;
  let replicas: App[];

  beforeEach(async () => {
    orm = await createOrm(driver, [...library.jobEntities, trailSchema], { file: true });
    const newJobs = () =>
      new library.Jobs({ orm, logger: new Log(), notifications: false, unitOfWork: { maxFailures: 0 } });
    jobs = newJobs();
    [released, child] = spawnApp<App>('consumer-app.ts', release, driver, orm);
    replicas = [appOf(library, jobs), appOf(library, newJobs())];
    queue = await declare();
  });
  afterEach(async () => {
    await Promise.all([child.kill(), ...replicas.map(replica => replica.stop())]);
    await dropOrm(orm);
  });

  const startReleased = () => released.start('old', queue, { consumer, keepDeadLetters: true });
  const startReplicas = () => Promise.all(replicas.map(replica => replica.start('new', queue, { consumer })));
  const send = (id: string, name = 'paid') =>
    queue.send(id[0]!, JSON.stringify({ id, name, version: '1', content: id[0] }));
  const storedIds = async () => (await jobs.inbox.list()).messages.flatMap(({ id, stored }) => (stored ? id : []));
  const trailOf = async (key: string) => (await orm.em.fork().findOne(Trail, key))?.entries.split(' ') ?? [];
  const processed = async () =>
    (await orm.em.fork().execute<unknown[]>(`select 1 from durable_inbox_message where state = 'processed'`)).length;

  test('an upgrade under traffic keeps the order of each key, and the dead letters of 1.6 can be replayed', async () => {
    const letters = ['a-dead-1', 'a-dead-2', 'b-dead'];
    const sent: string[] = [];
    /** Runs the step under traffic, which goes on until the whole backlog has turned over afterwards. */
    const underTraffic = async (step: () => Promise<unknown>) => {
      let last = Infinity;
      const traffic = until(async () => {
        const count = await processed();
        while (sent.length < count + backlog) {
          sent.push(`${keys[sent.length % keys.length]}-${sent.length}`);
          await send(sent.at(-1)!);
        }
        return count > last;
      });
      await Promise.all([traffic, step().finally(() => (last = sent.length))]);
    };
    for (const id of letters) await send(id, 'refused');
    await underTraffic(startReleased);
    await until(async () => (await storedIds()).length === letters.length);
    for (const replica of replicas) await replica.repair();

    if (stopsFirst) await underTraffic(() => released.stop().then(startReplicas));
    else for (const step of [startReplicas, () => released.stop()]) await underTraffic(step);
    const refusal = await jobs.inbox.replayAll({}, { limit: 'all' }).catch((error: unknown) => error);
    await underTraffic(async () => {
      await jobs.inbox.replayAll({}, { limit: 'all', outOfOrder: true });
      await until(() => haveReplaysFinished({ jobs }, consumer));
    });
    await until(async () => (await processed()) === sent.length + letters.length);

    expect(refusal).toMatchObject({ code: 'REPLAY_OUT_OF_ORDER', count: letters.length });
    for (const key of keys) {
      const ids = (await trailOf(key)).map(entry => entry.split('@')[0]!);
      expect(ids.filter(id => !letters.includes(id))).toEqual(sent.filter(id => id[0] === key));
      expect(ids.filter(id => letters.includes(id))).toEqual(letters.filter(id => id[0] === key));
    }
    expect(await storedIds()).toEqual([]);
  }, 120_000);

  if (!testsRollback) return;

  test('after a rollback, 1.6 runs the waiting messages in order, ahead of their dead letter', async () => {
    const [statement] = /update durable_inbox_content set due_at[^`]*/.exec(textOf('docs/upgrading.md'))!;
    const waiting = ['a-1', 'a-2', 'a-3', 'a-4'];
    await send('a-dead', 'broken');
    for (const id of waiting) await send(id);
    await startReplicas();
    await until(async () => (await jobs.inbox.heldKeys()).keys[0]?.waiting.count === waiting.length);

    await Promise.all(replicas.map(replica => replica.stop()));
    await orm.em.fork().execute(statement);
    await released.repair();
    await startReleased();
    await until(async () => (await trailOf('a')).length === waiting.length);
    const left = await storedIds();
    await released.replay('a-dead', consumer);
    await until(async () => (await trailOf('a')).length > waiting.length);

    expect(left).toEqual(['a-dead']);
    expect(await trailOf('a')).toEqual([...waiting, 'a-dead'].map(id => `${id}@old`));
  }, 120_000);
}
