import type { EntityManager } from '@mikro-orm/core';
import { insertOrGet } from '../../../src/adapter/store/inserts.ts';
import { CreationClock, type Clock } from '../../../src/core/basics/clock.ts';
import type { Submission } from '../../../src/core/job/submission.ts';
import { adapterOf } from '../../support/adapter.ts';
import type { TestOrm } from '../../support/orm.ts';

/** Commits jobs without their merge, as a process does that dies right after its commit. */
export async function commitUnmerged(orm: TestOrm, clock: Clock, submissions: readonly Submission[]): Promise<void> {
  const { dialect, session } = adapterOf(orm.em as EntityManager, clock);
  await insertOrGet({ dialect, tables: session.tables, run: session.write }, submissions, new CreationClock(clock));
}
