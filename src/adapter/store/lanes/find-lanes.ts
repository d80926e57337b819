import { nextTurn } from '../../../core/loops/next-turn.ts';
import { beforeAllLanes, type LaneKey, type SqlDialect } from '../../sql/dialect.ts';
import type { Session } from '../../sql/session.ts';
import { toLaneKey } from './counted-lane.ts';

/**
 * The most lanes (queue + name + version + priority) that `findLanes` returns. An application reaches it only if it
 * does something like creating a queue per job.
 */
export const maxLanes = 10_000;
/** Lanes per statement. On SQLite a statement blocks the event loop. */
const laneBatchSize = 200;

/** The read-only part of a session. */
export type Reads = Pick<Session, 'read' | 'tables'>;

/** All lanes with queued jobs, or the first `maxLanes` of them. */
export async function findLanes({ read, tables }: Reads, dialect: SqlDialect): Promise<LaneKey[]> {
  const found: LaneKey[] = [];

  for (let isMore = true; isMore && found.length < maxLanes;) {
    const page = await read(dialect.nextLanes(tables, found.at(-1) ?? beforeAllLanes, laneBatchSize));
    found.push(...page.map(toLaneKey));
    isMore = page.length === laneBatchSize;
    await nextTurn();
  }

  return found;
}
