import { expect, test } from '@jest/globals';
import { EventStream } from '../../src/core/events/event-stream.ts';
import type { JobsEvent } from '../../src/core/events/events.ts';
import { Log } from '../executor/support/log.ts';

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
