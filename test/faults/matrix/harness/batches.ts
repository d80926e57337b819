import { setTimeout as delay } from 'node:timers/promises';
import type { TestOrm } from '../../../support/orm.ts';
import type { App, Flaw } from '../contracts.ts';
import type { Start } from '../worker/protocol.ts';
import type { Cell } from './cell.ts';
import { failBesideWrites } from './failing-branch.ts';

/** A job or a message in a batch. */
export interface Member {
  readonly id: string;
  readonly attempt: number;
  readonly flaw: Flaw | null;
  readonly seconds: number;
  readonly padding?: string;
  readonly tenant?: number | undefined;
}

/** What the roles with batches have in common. */
export const batching = {
  isSampled: false,
  /** One batch of the default size. */
  capacity: 50,
  concurrency: 10,
  itemsAfterFault: 20,
  /** `splitAfter` can abandon a statement on each connection of the pool. */
  cancelConnections: 10,
};

/** Works for as long as its slowest member, and writes all effects in one statement. */
export async function handleBatch(
  app: App,
  em: TestOrm['em'],
  members: readonly Member[],
  signal: AbortSignal,
): Promise<void> {
  const withFlaw = (prefix: Flaw) => members.find(({ flaw }) => flaw?.startsWith(prefix));
  const seconds = Math.max(...members.map(member => member.seconds));
  members.forEach(({ id, attempt }) => app.recordStart(id, attempt, members.length));

  if (withFlaw('hangs')) await app.hang();
  if (seconds > 0) await delay(seconds * 1000, undefined, { signal });
  await em.execute(
    `insert into effect (item, attempt, batch_size, tenant) values ${members.map(() => '(?, ?, ?, ?)').join()}`,
    members.flatMap(({ id, attempt, tenant = null }) => [id, attempt, members.length, tenant]),
  );

  // These flaws strike after the write, so that a missing rollback doubles the effects of the other members.
  for (const { id, flaw, padding = '' } of members) {
    if (flaw === 'throws') throw new Error('a member is broken');
    if (flaw === 'oversized') throw new Error(`too large: ${padding.repeat(10)}`);
    if (flaw === 'failing branch') await failBesideWrites(em, id);
    if (flaw?.startsWith('kills')) process.kill(process.pid, 'SIGKILL');
  }
}

/** Leaves out each start in a batch that the item repeated alone, because both count as one attempt. */
export function withoutSplitStarts(starts: readonly Start[]): Start[] {
  const alone = new Set(starts.filter(({ batchSize }) => batchSize === 1).map(({ id, attempt }) => `${id} ${attempt}`));

  return starts.filter(({ id, attempt, batchSize }) => batchSize === 1 || !alone.has(`${id} ${attempt}`));
}

/** @param blamed the items with a counted failure */
export async function auditBatches(cell: Cell, blamed: ReadonlyArray<{ id: string }>): Promise<string[]> {
  const afterFault = [...cell.items.keys()].slice(-batching.itemsAfterFault);
  const committed = await cell.sql<{ item: string }>('select item from effect where batch_size > 1');
  const shared = cell.starts.filter(start => start.batchSize > 1 && !cell.forgottenStarts.has(start));
  const isLogged = (event: string) => cell.log.some(line => line.event === event);
  const fails = (id: string) => /^(throws|oversized|rejected|failing|hangs)/.test(cell.items.get(id) ?? '');
  const hasFailingItems = [...cell.items.keys()].some(fails);

  const rules: Record<string, boolean> = {
    'no batch began before the fault ended': shared.some(({ id }) => !afterFault.includes(id)),
    'no batch was committed after the fault': committed.some(({ item }) => afterFault.includes(item)),
    'a batch exceeded its size': shared.every(({ batchSize }) => batchSize <= batching.capacity),
    'an item was in two batches': new Set(shared.map(({ id }) => id)).size === shared.length,
    'no failing item was in a batch': !hasFailingItems || shared.some(({ id }) => fails(id)),
    'batch_split was not logged': !hasFailingItems || isLogged('batch_split'),
    'a good item was blamed for a bad one': !hasFailingItems || blamed.every(({ id }) => fails(id)),
    'batch_limited was logged': !isLogged('batch_limited'),
  };
  return Object.keys(rules).filter(violation => !rules[violation]);
}
