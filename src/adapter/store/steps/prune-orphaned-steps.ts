import { pageOfStepOwners, type StepOwner } from '../../sql/steps.ts';
import type { StoreDeps } from '../store-deps.ts';

const beforeAll: StepOwner = { scope_hash: '', id: '', created_at: 0 };

/** Implements `PrunesOrphanedSteps`. */
export async function pruneOrphanedSteps(
  { session, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  after: string,
  limit: number,
): Promise<string | null> {
  const position = after === '' ? beforeAll : (JSON.parse(after) as StepOwner);
  const jobs = (await session.read(pageOfStepOwners(session.tables, position, limit))) as StepOwner[];
  const deleted = jobs.filter(job => job.is_deleted).map(ownerOf);
  if (deleted.length > 0) {
    await dialect.deleteOrphanedSteps(session, deleted);
  }

  const examined = jobs.reduce((sum, { steps }) => sum + Number(steps), 0);
  return examined < limit ? null : JSON.stringify(ownerOf(jobs.at(-1)!));
}

function ownerOf({ scope_hash, id, created_at }: StepOwner): StepOwner {
  return { scope_hash, id, created_at: Number(created_at) };
}
