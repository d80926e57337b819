import { setTimeout as delay } from 'node:timers/promises';
import type { RunningJob } from '../../../../src/index.ts';
import type { TestOrm } from '../../../support/orm.ts';
import type { App, Flaw, ItemState, Role } from '../contracts.ts';
import type { Cell } from '../harness/cell.ts';
import { withoutSplitStarts } from '../harness/batches.ts';
import { failBesideWrites } from '../harness/failing-branch.ts';

export interface Payload {
  readonly flaw: Flaw | null;
  readonly seconds: number;
  readonly padding?: string;
}

const edits = [
  `payload = '{not json'`,
  `retry_policy = '{not json'`,
  'max_attempts = 1, attempt_limit = 1, attempt_count = 1',
  'cancel_requested_at = 1',
];

/** An item is a job that works for a few seconds and then commits an effect. Every second one may be repeated after a crash. */
export const role: Role = {
  name: 'executor',
  capacity: 10,
  latency: 30,
  write: { verb: 'insert', table: 'effect' },
  flaws: {
    throws: /the handler is broken/,
    hangs: /timeout/,
    'hangs without a timeout': /slots_stalled/,
    kills: /lease_lapsed/,
    'kills, not repeatable': /lease_lapsed/,
    oversized: /too large/,
    rejected: /refused by a trigger/,
    edited: /payload_invalid/,
    'failing branch': /one branch is broken/,
    slow: null,
  },
  exemptions: { 'statement_timeout below one batch': 'its batches are no larger than its concurrency' },

  create: app => app.jobs.executor({ handlers: handlersOf(app) }),

  add: async (cell, ids, flaw) => {
    const { work, timed, withResult } = definitionsOf(cell.library);
    const submissions = ids.map((id, index) => {
      const onInterrupt = index % 2 === 0 && flaw !== 'kills, not repeatable' ? 'requeue' : 'hold';
      const definition = flaw === 'hangs' ? timed : !flaw && index % 3 === 1 ? withResult : work;
      return definition.create(payloadOf(flaw, index), { id, onInterrupt });
    });
    await cell.jobs.submit(submissions);
    await spoil(cell, ids, flaw);
  },

  states: async cell => {
    const jobs = await cell.sql<JobRow>(`select id, state from durable_job where name like 'work%'`);
    return new Map(jobs.map(({ id, state }) => [id, itemStates[state] ?? 'pending']));
  },

  audit: async cell => {
    const jobs = await cell.sql<JobRow>(
      `select id, name, state, result, on_interrupt, attempt_count, attempt_limit from durable_job where name like 'work%'`,
    );
    const attempts = await cell.sql<AttemptRow>('select job_id, ordinal, state, log from durable_job_attempt');
    const effects = await cell.sql<{ item: string; attempt: number }>('select item, attempt from effect');
    const starts = withoutSplitStarts(cell.starts.filter(start => !cell.forgottenStarts.has(start)));

    return jobs.flatMap(job => {
      const violations = violationsOf(job, {
        attempts: attempts.filter(({ job_id }) => job_id === job.id),
        effects: effects.filter(({ item }) => item === job.id).map(({ attempt }) => attempt),
        starts: starts.filter(({ id }) => id === job.id).map(({ attempt }) => attempt),
      });
      return violations.map(violation => `${job.id} ${violation}`);
    });
  },
};

export function definitionsOf({ defineJob }: App['library']) {
  return {
    work: defineJob<Payload>()({ name: 'work', onInterrupt: 'hold' }),
    timed: defineJob<Payload>()({ name: 'work.timed', timeout: '10s', onInterrupt: 'hold' }),
    withResult: defineJob<Payload, number>()({ name: 'work.result', result: true, onInterrupt: 'hold' }),
  };
}

/** Runs `write`, which inserts a job's effect, in the job's transaction. */
export type WriteEffect = (em: TestOrm['em'], write: (em: TestOrm['em']) => Promise<unknown>) => Promise<unknown>;

export function handlersOf(app: App, writeEffect?: WriteEffect) {
  const definitions = Object.values(definitionsOf(app.library));
  const idle = app.jobs.handler(app.library.defineJob()({ name: 'idle', onInterrupt: 'requeue' }), () => {});

  return [...definitions.map(each => app.jobs.handler(each, job => handle(app, job, writeEffect))), idle];
}

export function payloadOf(flaw: Flaw | null, index: number): Payload {
  const padding = flaw === 'oversized' ? 'x'.repeat(999_000) : '';
  return { flaw, seconds: flaw === 'slow' ? 150 : 2 + (index % 3), padding };
}

export async function handle(
  app: App,
  job: RunningJob<Payload, unknown>,
  writeEffect: WriteEffect = (em, write) => write(em),
): Promise<void> {
  const { flaw, seconds, padding = '' } = job.payload;
  app.recordStart(job.id, job.attempt);
  // Only some jobs log, so that both kinds of settlement meet each fault.
  const log = seconds === 4 ? job.log : undefined;
  log?.('begun');

  if (flaw === 'throws') throw new Error('the handler is broken');
  if (flaw === 'oversized') throw new Error(`too large: ${padding.repeat(10)}`);
  if (flaw === 'failing branch') await job.transactional(em => failBesideWrites(em as TestOrm['em'], job.id));
  if (flaw?.startsWith('hangs')) await app.hang();
  if (flaw?.startsWith('kills')) setTimeout(() => process.kill(process.pid, 'SIGKILL'), 500);

  await delay(seconds * 1000, undefined, { signal: job.signal });
  await job.transactional(async em => {
    await writeEffect(em as TestOrm['em'], own =>
      own.execute('insert into effect (item, attempt) values (?, ?)', [job.id, job.attempt]),
    );
    log?.('done');
    return job.name === 'work.result' ? job.attempt : undefined;
  });
}

/** Gives stored jobs the flaws that are not in their payload. */
export async function spoil(cell: Cell, ids: readonly string[], flaw: Flaw | null): Promise<void> {
  if (flaw === 'rejected') await cell.refuse(`$row.item like 'bad-%'`);
  if (flaw === 'edited') await edit(cell, ids);
}

async function edit(cell: Cell, ids: readonly string[]): Promise<void> {
  const update = (id: string, change: string) => cell.sql(`update durable_job set ${change} where id = ?`, [id]);

  for (const [index, id] of ids.entries()) {
    // SQLite has CHECK constraints that refuse some edits.
    await update(id, edits[index % edits.length]!).catch(() => update(id, edits[0]!));
  }
}

const itemStates: Record<string, ItemState> = {
  succeeded: 'done',
  failed: 'failed',
  cancelled: 'failed',
  interrupted: 'interrupted',
};

interface JobRow {
  readonly id: string;
  readonly name: string;
  readonly state: string;
  readonly result: string | null;
  readonly on_interrupt: string;
  readonly attempt_count: number;
  readonly attempt_limit: number;
}

interface AttemptRow {
  readonly job_id: string;
  readonly ordinal: number;
  readonly log: string | null;
  readonly state: string;
}

/** Effects and real starts are given as attempt numbers. */
interface History {
  readonly attempts: readonly AttemptRow[];
  readonly effects: readonly number[];
  readonly starts: readonly number[];
}

function violationsOf(job: JobRow, { attempts, effects, starts }: History): string[] {
  const ordinalsOf = (state: string) => attempts.filter(each => each.state === state).map(({ ordinal }) => ordinal);
  const [succeeded, interrupted] = [ordinalsOf('succeeded'), ordinalsOf('interrupted')];
  const rules: Record<string, boolean> = {
    [`is ${job.state} with ${effects.length} effects`]: effects.length === (job.state === 'succeeded' ? 1 : 0),
    'has an effect of an attempt that did not succeed': effects.join() === succeeded.join(),
    'has another result than its effect': (job.result ?? '') === (job.name === 'work.result' ? effects.join() : ''),
    'exceeded maxAttempts': Math.max(starts.length, job.attempt_count) <= job.attempt_limit,
    'ran twice as the same attempt': new Set(starts).size === starts.length,
    'has a start that its history lacks': starts.every(start => attempts.some(({ ordinal }) => ordinal === start)),
    'succeeded without a start': succeeded.every(ordinal => starts.includes(ordinal)),
    'succeeded with lost or repeated log lines': attempts.every(
      ({ state, log }) => state !== 'succeeded' || log === null || log.match(/[a-z]+/g)?.join() === 'begun,done',
    ),
    'has an attempt that never ended': ordinalsOf('running').length === 0,
    "ran again despite onInterrupt: 'hold'":
      job.on_interrupt !== 'hold' || starts.every(start => interrupted.every(ordinal => start <= ordinal)),
    'is a good job that may be repeated, but was given up':
      job.on_interrupt === 'hold' || job.id.startsWith('bad-') || job.state === 'succeeded',
  };

  return Object.keys(rules).filter(violation => !rules[violation]);
}
