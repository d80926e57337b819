import { afterEach, expect, test } from '@jest/globals';
import { setTimeout as delay } from 'node:timers/promises';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { dbNameOf, forEachDriver } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import { createJournal, mark, readJournal, violationsIn, type Rule } from '../../support/start-journal.ts';
import { apiLimit, tenantConcurrency } from './support/limited-jobs.ts';
import { LimitedProducer, parseId } from './support/limited-producer.ts';
import { hostOn, useSeveral } from './support/several.ts';
import { eventually } from './support/wait.ts';

const queueCap = 3;
const patienceMs = 150_000;
/** The concurrency of `tenant:vip` after each mark. It is marked before it rises, and after it has fallen. */
const vipConcurrency = { raised: 4, lowered: 1, paused: 0, resumed: 1 };

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, driver === 'sqlite' ? 1 : 3, { clock: systemClock });
  const { size, kills } = driver === 'sqlite' ? { size: 3, kills: 1 } : { size: 4, kills: 3 };
  const random = randomNumbers(20_261_226);
  const children: Child[] = [];
  const execute = (sql: string) => hosts[0]!.orm.em.fork().execute(sql);
  afterEach(async () => void (await Promise.all(children.splice(0).map(child => child.kill()))));

  test(
    'processes that are killed and frozen keep every key within its limits and in order, and leave none blocked',
    async () => {
      const { jobs } = hosts[0]!;
      // On SQLite all share one connection: a second one would block the event loop while the first has a transaction open.
      const [, other = hosts[0]!, watcher = hosts[0]!] = hosts;
      const lagging = hostOn(driver, other.orm, { now: () => systemClock.now() - 200_000 });
      const producer = new LimitedProducer([hosts[0]!, lagging], random);
      const overLimit = new Set<string>();
      const watch = async () => {
        const running = await idsIn('running', watcher);
        const starts = running.map(subject => ({ event: 'start', subject, startedAt: 0 }) as const);
        const concurrencyOf = (id: string) =>
          rulesOf(id, 'raised').map(({ group, concurrency }) => ({ group, concurrency }));
        violationsIn(starts, concurrencyOf).forEach(violation => overLimit.add(violation));
      };
      const retryInterrupted = async () => {
        for (const id of await idsIn('interrupted')) await jobs.scope('').retry(id);
      };
      // Busy executors on a slow machine can keep the write lock from the test for longer than the driver's default.
      if (driver === 'sqlite') await execute(`pragma busy_timeout = ${patienceMs}`);
      await createJournal(execute, driver);
      await producer.prepare();
      await jobs.queues.limit('capped', queueCap);
      const fleet = await Promise.all(Array.from({ length: size }, start));

      const held = await during([watch, 15], async () => {
        return during([retryInterrupted, 300], async () => {
          const [killed, frozen] = await during([() => producer.topUp(driver), 20], () =>
            Promise.all([killRepeatedly(fleet.slice(1)), freezeRepeatedly(fleet[0]!), changeLimits()]),
          );
          await eventually(async () => (await idsIn('succeeded')).length === producer.ids.length, patienceMs);
          return [...killed, frozen];
        });
      });

      expect([...overLimit]).toEqual([]);
      expect(violationsIn(await readJournal(execute), rulesOf)).toEqual([]);
      expect((await idsIn('succeeded')).sort()).toEqual(producer.ids.sort());
      expect(await Promise.all(held.map(stateOf))).toEqual(held.map(() => 'interrupted'));
    },
    4 * patienceMs,
  );

  /** Each victim dies while it holds a place of a key. */
  async function killRepeatedly(victims: Child[]): Promise<Attempt[]> {
    const held: Attempt[] = [];

    while (held.length < kills) {
      const [victim] = victims.splice(Math.floor(random() * victims.length), 1) as [Child];
      held.push(await holdJob(victim));
      await delay(random() * 1000);
      await victim.kill('SIGKILL');
      victims.push(await start());
    }
    return held;
  }

  /** Short freezes leave the process with an old view of its keys. The last one outlasts its lease. */
  async function freezeRepeatedly(victim: Child): Promise<Attempt> {
    for (let round = 0; round < 2 * kills; round++) {
      await delay(random() * 400);
      await whileFrozen(victim, () => delay(random() * 500));
    }

    const held = await holdJob(victim);
    await whileFrozen(victim, () => eventually(async () => (await stateOf(held)) !== 'running', patienceMs));
    return held;
  }

  async function changeLimits(): Promise<void> {
    const { limits } = hosts[0]!.jobs;
    const starts = async (key: string) => (await execute(`select seq from start_journal where event = 'start' and subject like '${key}%'`)).length; // prettier-ignore
    const untilMoreStarts = async (key: string) => {
      const before = await starts(key);
      await eventually(async () => (await starts(key)) >= before + 10, patienceMs);
    };

    await untilMoreStarts('tenant:vip');
    await mark(execute, 'raised');
    await limits.set('tenant:vip', { concurrency: vipConcurrency.raised });
    await untilMoreStarts('tenant:vip');
    await limits.set('tenant:vip', { concurrency: vipConcurrency.lowered });
    await mark(execute, 'lowered');
    await untilMoreStarts('tenant:vip');
    await limits.pause('tenant:vip');
    await mark(execute, 'paused');
    await untilMoreStarts('tenant:');
    await mark(execute, 'resumed');
    await limits.resume('tenant:vip');
  }

  async function whileFrozen({ process }: Child, work: () => Promise<unknown>): Promise<void> {
    // Frozen with SQLite's write lock, it would stop all processes, so the test holds that lock at this moment.
    await hosts[0]!.orm.em.fork().transactional(async em => {
      if (driver === 'sqlite') await em.execute('update last_position set position = position');
      process.kill('SIGSTOP');
    });
    await work();
    process.kill('SIGCONT');
  }

  async function holdJob(child: Child): Promise<Attempt> {
    child.process.kill('SIGUSR2');
    const [, id, ordinal] = (await child.line('holding')).split(' ') as [string, string, string];
    return { id, ordinal: Number(ordinal) };
  }

  async function start(): Promise<Child> {
    const child = spawnNode('test/faults/processes/programs/limited-worker.ts', [driver, dbNameOf(hosts[0]!.orm)]);
    children.push(child);
    await child.line('started');
    return child;
  }

  async function idsIn(state: string, { orm } = hosts[0]!): Promise<string[]> {
    const rows = await orm.em
      .fork()
      .execute<Array<{ id: string }>>('select id from durable_job where state = ?', [state]);
    return rows.map(({ id }) => id);
  }

  async function stateOf({ id, ordinal }: Attempt): Promise<string | undefined> {
    return (await hosts[0]!.jobs.scope('').attempts(id))[ordinal - 1]?.state;
  }
});

interface Attempt {
  readonly id: string;
  readonly ordinal: number;
}

function rulesOf(id: string, lastMark: string | null): Rule[] {
  const { key, position, queue } = parseId(id);
  const changed = key === 'tenant:vip' ? vipConcurrency[lastMark as keyof typeof vipConcurrency] : undefined;
  const limits = {
    tenant: { concurrency: changed ?? tenantConcurrency },
    api: apiLimit,
    ledger: { concurrency: 1, position },
  }[key.split(':')[0]!];

  return [{ group: key, ...limits }, ...(queue === 'capped' ? [{ group: queue, concurrency: queueCap }] : [])];
}

/** Repeats `step`, with a pause in ms, until `work` has ended. Rejects as soon as either does. */
async function during<T>([step, pause]: [() => Promise<void>, number], work: () => Promise<T>): Promise<T> {
  let hasEnded = false;
  const repeat = async () => {
    for (; !hasEnded; await delay(pause)) await step();
  };
  const [result] = await Promise.all([work().finally(() => (hasEnded = true)), repeat()]);

  return result;
}
