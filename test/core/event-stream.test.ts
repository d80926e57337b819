import { expect, test, afterEach, beforeEach } from '@jest/globals';
import { EventStream } from '../../src/core/events/event-stream.ts';
import type { JobsEvent } from '../../src/core/events/events.ts';
import { Log } from '../executor/support/log.ts';
import { defineJob } from '../../src/core/job/define-job.ts';
import type { RegisteredHandler } from '../../src/core/attempts/handler.ts';
import { PermanentError } from '../../src/core/basics/handler-errors.ts';
import type { Submission } from '../../src/core/job/submission.ts';
import type { Jobs } from '../../src/jobs.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { EventRecorder } from '../executor/support/event-recorder.ts';
import { World } from '../executor/support/world.ts';
import { drivers } from '../support/orm.ts';

const staged: JobsEvent = { event: 'job_staged', scope: '', id: 'a', name: 'work', version: '1', queue: 'default', state: 'queued' }; // prettier-ignore
const lost: JobsEvent = { event: 'attempt_lost', scope: '', id: 'a', name: 'work', version: '1', queue: 'default', attempt: 1 }; // prettier-ignore

test('every listener receives every event synchronously until it unsubscribes', () => {
  const stream = new EventStream(new Log());
  const heard: string[] = [];
  const listener = ({ event }: JobsEvent) => void heard.push(event);
  const ends = [stream.subscribe(listener), stream.subscribe(listener)];

  stream.emit(staged);
  expect(heard).toEqual(['job_staged', 'job_staged']);
  ends[0]!();
  ends[0]!();
  stream.emit(staged);
  expect(heard).toHaveLength(3);
  ends[1]!();
  stream.emit(staged);

  expect([heard.length, stream.isHeard]).toEqual([3, false]);
});

test('a listener that throws or rejects affects no other, stays subscribed, and is logged once', async () => {
  const log = new Log();
  const stream = new EventStream(log);
  const heard: string[] = [];
  stream.subscribe(() => {
    heard.push('throws');
    throw new Error('x');
  });
  stream.subscribe(async () => {
    heard.push('rejects');
    throw new Error('y');
  });
  stream.subscribe(() => void heard.push('works'));

  stream.emit(staged);
  stream.emit(staged);
  await new Promise(resolve => setImmediate(resolve));

  expect(heard).toEqual(['throws', 'rejects', 'works', 'throws', 'rejects', 'works']);
  expect(log.of('event_listener_failed').map(({ error }) => String(error))).toEqual(['Error: x', 'Error: y']);
});

test('a listener can unsubscribe itself, and cannot mutate the event for others', () => {
  const stream = new EventStream(new Log());
  const heard: JobsEvent[] = [];
  const end = stream.subscribe(event => {
    end();
    Object.assign(event, { id: 'changed' });
  });
  stream.subscribe(event => void heard.push(event));

  stream.emit({ ...staged });
  stream.emit({ ...staged });

  expect(heard).toEqual([staged, staged]);
});

test('operational events are logged under their own name, and per-job events are not', () => {
  const log = new Log();
  const stream = new EventStream(log);
  const error = new Error('no database');

  stream.emit(staged);
  stream.emit(lost);
  stream.emit({ event: 'loop_failed', loop: 'claim', error });
  stream.emit({ event: 'loop_recovered', loop: 'claim' });

  expect(log.entries).toEqual([
    { level: 'warn', ...lost },
    { level: 'error', event: 'claim_failed', error },
    { level: 'info', event: 'claim_recovered' },
  ]);
});

test('a logger that throws does not affect the emitter', () => {
  const broken = () => {
    throw new Error('no log');
  };
  const stream = new EventStream({ info: broken, warn: broken, error: broken });
  stream.subscribe(broken);

  expect(() => stream.emit(lost)).not.toThrow();
});

test('a listener that is not a function is rejected', () => {
  expect(() => new EventStream(new Log()).subscribe({} as never)).toThrow(
    expect.objectContaining({ option: 'listener' }),
  );
});

test('a loop that fails and recovers in turn stops being logged at a failure, and listeners hear everything', () => {
  const logged: unknown[] = [];
  const record = ({ event }: { readonly event?: unknown }) => void logged.push(event);
  const stream = new EventStream({ info: record, warn: record, error: record });
  let heard = 0;
  stream.subscribe(() => void heard++);

  for (let turn = 0; turn < 50; turn++) {
    stream.emit({ event: 'loop_failed', loop: 'claim', error: new Error('reset') });
    stream.emit({ event: 'loop_recovered', loop: 'claim' });
  }
  stream.emit({ event: 'loop_failed', loop: 'renew', error: new Error('reset') });

  const pairs = Array.from({ length: 5 }, () => ['claim_failed', 'claim_recovered']).flat();
  expect(logged).toEqual([...pairs, 'claim_failed', 'renew_failed']);
  expect(heard).toBe(101);
});

test('the recovery from one outage is logged for each of many executors', () => {
  const logged: unknown[] = [];
  const stream = new EventStream({ info: fields => void logged.push(fields), warn() {}, error() {} });

  for (let executor = 0; executor < 10; executor++) stream.emit({ event: 'loop_failed', loop: 'claim', error: null });
  for (let executor = 0; executor < 10; executor++) stream.emit({ event: 'loop_recovered', loop: 'claim' });

  expect(logged).toHaveLength(10);
});

const work = defineJob<object>()({ name: 'work', version: '2', queue: 'slow', maxAttempts: 1 });
const named = { name: 'work', version: '2', queue: 'slow' };

describe.each(['memory', ...drivers] as const)('on %s', where => {
  let world: World | null;
  let jobs: Pick<Jobs, 'scope' | 'admin' | 'deadLetters' | 'events' | 'store'> & {
    submit(given: Submission[]): unknown;
  };
  let heard: EventRecorder;
  let drain: (handler: (id: string) => unknown) => Promise<unknown>;

  beforeEach(async () => {
    world = where === 'memory' ? null : await World.open(where);
    const target = (world?.jobs ?? new MemoryJobs({ logger: new Log() })) as MemoryJobs;
    jobs = target as never;
    heard = new EventRecorder(target.events);
    const handler = (run: (id: string) => unknown) => target.handler(work, async ({ id }) => void (await run(id)));
    drain = run => testJobs(target).drain({ handlers: [handler(run) as RegisteredHandler<never>] });
  });
  afterEach(() => world?.close());

  const fail = () => Promise.reject(new PermanentError('no'));
  const job = (id: string, ...after: Submission[]) => work.create({}, { id, scope: 's', after });

  test('a retry and a resurrection emit events with the actor', async () => {
    await jobs.submit([job('a'), job('b')]);
    await drain(fail);
    const scope = jobs.scope('s');

    expect(await scope.retry('a', { actor: 'ann' })).toBe('no_starts_left');
    expect(await scope.resurrect('a', { actor: 'ann' })).toBe('queued');
    await scope.resurrect('b', { repaired: job('x') });
    await scope.cancel('a', { reason: 'a wish', actor: 'bob' });
    await scope.retry('a', { actor: 'cid' });

    expect(heard.of('job_resurrected')).toEqual([
      { event: 'job_resurrected', scope: 's', id: 'a', state: 'queued', repaired: false, actor: 'ann' },
      { event: 'job_resurrected', scope: 's', id: 'b', state: 'queued', repaired: true, actor: null },
    ]);
    expect(heard.of('job_retried')).toEqual([
      { event: 'job_retried', scope: 's', id: 'a', state: 'queued', actor: 'cid' },
    ]);
    expect(heard.of('cancel_requested')).toEqual([
      { event: 'cancel_requested', scope: 's', id: 'a', answer: 'cancelled', reason: 'a wish', actor: 'bob' },
    ]);
  });

  test('marking as succeeded emits one event, and none if the job had already succeeded', async () => {
    await jobs.submit([job('a'), job('b')]);
    await drain(id => (id === 'a' ? fail() : null));
    const scope = jobs.scope('s');

    for (const id of ['a', 'a', 'b']) {
      expect(await scope.markSucceeded(id, { resultRef: 'mail/7', actor: 'ann' })).toBe('succeeded');
    }

    expect(heard.of('job_marked_succeeded')).toEqual([
      { event: 'job_marked_succeeded', scope: 's', id: 'a', resultRef: 'mail/7', actor: 'ann' },
    ]);
  });

  test('dead letter actions emit one event per affected job, and none for a preview', async () => {
    await jobs.submit([job('a'), job('b')]);
    await drain(fail);
    const by = { limit: 10, actor: 'ann' };

    await jobs.deadLetters.resurrect({}, { ...by, preview: true });
    await jobs.deadLetters.retry({}, by);
    expect(heard.of('job_resurrected')).toEqual([]);
    await jobs.deadLetters.resurrect({}, by);
    await jobs.admin.cancelAll({}, { ...by, reason: 'all of them' });
    await jobs.scope('s').deadLetters.retry({ includeCancelled: true }, by);

    const told = { scope: 's', actor: 'ann' };
    expect(heard.of('job_resurrected').map(({ id }) => id).sort()).toEqual(['a', 'b']); // prettier-ignore
    expect(heard.of('job_resurrected')).toMatchObject([told, told]);
    expect(heard.of('cancel_requested')).toMatchObject([told, told]);
    expect(heard.of('job_retried')).toMatchObject([told, told]);
  });

  test("job_resolved is emitted when a job's parents have succeeded and its new state is stored", async () => {
    const [first, second] = [job('first'), job('second')];
    await jobs.submit([first, second, job('child', first, second)]);
    const seen: unknown[] = [];
    jobs.events.subscribe(async ({ event }) => {
      if (event === 'job_resolved') seen.push((await jobs.store.get({ scope: 's', id: 'child' }))?.state);
    });

    await drain(id => expect(id === 'second' ? heard.of('job_resolved') : []).toEqual([]));

    expect(heard.of('job_resolved')).toEqual([
      { event: 'job_resolved', scope: 's', id: 'child', ...named, state: 'queued' },
    ]);
    expect(seen).toHaveLength(1);
    expect(seen[0]).not.toBe('awaiting');
  });

  test('job_resolved is emitted for jobs cancelled with their parent, including grandchildren', async () => {
    const parent = job('parent');
    const child = job('child', parent);
    await jobs.submit([parent, child, job('grandchild', child)]);

    await drain(fail);

    const told = { event: 'job_resolved', scope: 's', ...named, state: 'cancelled' };
    const byId = [...heard.of('job_resolved')].sort((a, b) => a.id.localeCompare(b.id));
    expect(byId).toEqual([
      { ...told, id: 'child' },
      { ...told, id: 'grandchild' },
    ]);
  });

  test('a job whose parents finished before its submission is emitted as staged, not as resolved', async () => {
    const parent = job('parent');
    await jobs.submit([parent]);
    await drain(() => {});

    await jobs.submit([job('child', parent)]);

    expect(heard.of('job_staged').map(({ id, state }) => [id, state])).toEqual([
      ['parent', 'queued'],
      ['child', 'queued'],
    ]);
    expect(heard.of('job_resolved')).toEqual([]);
  });
});
