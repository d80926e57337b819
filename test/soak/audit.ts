import { Job, type JobState } from '../../src/index.ts';
import type { TestOrm } from '../support/orm.ts';
import { readJournal, violationsIn } from '../support/start-journal.ts';
import { isPacked, jobIdsOf, labelOf, messageLabelOf, rulesOf } from './shop.ts';

export interface Audit {
  readonly orders: number;
  readonly submitted: number;
  readonly limited: number;
  readonly states: Readonly<Partial<Record<JobState, number>>>;
  /** The violated invariants; empty if there are none. */
  readonly problems: readonly string[];
}

/** The number of active jobs, plus the orders whose message has not been consumed yet. */
export async function unfinished(orm: TestOrm, hasBroker: boolean): Promise<number> {
  const em = orm.em.fork();
  const [orders] = await em.execute<Array<{ count: number | string }>>('select count(*) as count from placed_order');
  const unconsumed = hasBroker ? Number(orders!.count) - (await em.count(Job, { name: 'ship' })) : 0;

  return Math.max(0, unconsumed) + (await em.count(Job, { state: { $in: ['awaiting', 'queued', 'running'] } }));
}

/**
 * Every order has its jobs, every job ended, and each did its booking exactly once or, if it was cancelled, never. No
 * job started beyond the limits of its key, or out of order.
 */
export async function audit(orm: TestOrm, hasBroker: boolean): Promise<Audit> {
  const em = orm.em.fork();
  const jobs = new Map((await em.findAll(Job)).map(({ id, name, state }) => [labelOf({ id, name }), { name, state }]));
  const orders = await em.execute<Array<{ id: string }>>('select id from placed_order');
  const bookings = await em.execute<Array<{ job_id: string; times: number | string }>>(
    'select job_id, count(*) as times from booking group by job_id',
  );
  const booked = new Map(bookings.map(row => [row.job_id, Number(row.times)]));
  const problems: string[] = [];
  const ordered = new Set<string>();

  for (const { id } of orders) {
    const ids = jobIdsOf(id);
    Object.values(ids).forEach(jobId => ordered.add(jobId));
    const [first, second, third] = [ids.charge, ids.receipt, ids.flaky].map(jobId => jobs.get(jobId)?.state);
    if (first !== 'succeeded' && first !== 'cancelled') problems.push(`${ids.charge} is ${first}`);
    if (second !== first) problems.push(`${ids.receipt} is ${second}, its parent ${first}`);
    if (third !== 'succeeded') problems.push(`${ids.flaky} is ${third}`);
    for (const jobId of isPacked(id) ? [ids.pack, ids.firstParcel, ids.secondParcel] : []) {
      if (jobs.get(jobId)?.state !== 'succeeded') problems.push(`${jobId} is ${jobs.get(jobId)?.state}`);
    }
    if (hasBroker) {
      const [times, state] = [booked.get(messageLabelOf(id)) ?? 0, jobs.get(ids.ship)?.state];
      if (times !== 1) problems.push(`the message of ${id} was handled ${times} times`);
      if (state !== 'succeeded') problems.push(`${ids.ship} is ${state}`);
      booked.delete(messageLabelOf(id));
    }
  }
  const accounts = await em.execute<Array<{ id: string; entries: number }>>('select id, entries from account');
  const limited = new Set(
    accounts.flatMap(({ id, entries }) => Array.from({ length: entries }, (_, n) => `${id}/${n}`)),
  );
  for (const id of limited) {
    if (jobs.get(id)?.state !== 'succeeded') problems.push(`${id} is ${jobs.get(id)?.state}`);
  }
  problems.push(...violationsIn(await readJournal(sql => em.execute(sql)), rulesOf));
  const promised = await em.execute<Array<{ id: string }>>('select id from promised');
  // A job whose submit response was lost may or may not exist, and some jobs are deleted on success, leaving only their
  // booking.
  const submitted = new Set([...promised.map(({ id }) => id), ...jobs.keys(), ...booked.keys()].filter(isSubmitted));
  for (const id of submitted) {
    const [times, state] = [booked.get(id) ?? 0, jobs.get(id)?.state ?? 'succeeded'];
    const isBooked = id.startsWith('refund:') ? times === 1 : times >= 1;
    if (!isBooked || state !== 'succeeded') problems.push(`${id} is ${state} and booked ${times} times`);
  }
  for (const [id, { name, state }] of [...jobs].filter(([id]) => !submitted.has(id))) {
    const expected = state === 'succeeded' && name !== 'receipt' ? 1 : 0;
    const times = booked.get(id) ?? 0;
    if (times !== expected) problems.push(`${id} is ${state} and booked ${times} times`);
    if (name !== 'tick' && !ordered.has(id) && !limited.has(id)) problems.push(`${id} belongs to no order`);
  }
  for (const id of booked.keys()) {
    if (!jobs.has(id) && !submitted.has(id)) problems.push(`${id} booked and is not there`);
  }

  return {
    orders: orders.length,
    submitted: submitted.size,
    limited: limited.size,
    states: countBy([...jobs.values()].map(({ state }) => state)),
    problems,
  };
}

function isSubmitted(id: string): boolean {
  return /^(refund|notice):/.test(id);
}

function countBy<T extends string>(values: readonly T[]): Partial<Record<T, number>> {
  const counts: Partial<Record<T, number>> = {};
  for (const value of values) counts[value] = (counts[value] ?? 0) + 1;

  return counts;
}
