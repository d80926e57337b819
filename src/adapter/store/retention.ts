import type { Clock, Micros } from '../../core/basics/clock.ts';
import { SchemaMissingError } from '../../core/basics/errors.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Conditional, PruneAnswer } from '../../core/contracts/operator-actions.ts';
import type { SharedPrunePolicy } from '../../core/contracts/store.ts';
import { finishedStates, type FinishedState } from '../../core/job/states.ts';
import { noteOf } from '../../core/rules/audit-note.ts';
import { definedLimits } from '../../core/rules/executor-metadata.ts';
import { mayNeedSparing, sparedJobs } from '../../core/rules/limit-keys.ts';
import { anyBatch, hasOwner } from '../sql/batches.ts';
import { isPermissionDenied, isRowRejected } from '../sql/database-errors.ts';
import type { DeletedRow, Prunable, SqlDialect } from '../sql/dialect.ts';
import { hashedKey, rowKey, rowKeyOf } from '../sql/job-row.ts';
import { limitMetadata, longestOverriddenPeriod, pageOfKeys } from '../sql/limit-keys.ts';
import {
  endOfPage,
  expiredKeys,
  hasExpired,
  mayReadResults,
  unlessResultIsNeeded,
  unlessRetriedWithParent,
  type ExpiredPage,
  type ExpiredRow,
} from '../sql/retention.ts';
import { conditionOf } from '../sql/search/queries.ts';
import { sessionWithin, type Session } from '../sql/session.ts';
import { list, sql, type Statement } from '../sql/statement.ts';
import { pageOfStepOwners, type StepOwner } from '../sql/steps.ts';
import { AuditTrail } from './audit-trail.ts';
import type { Continuations } from './continuations.ts';
import { PruneRanges, type PruneRange } from './prune-ranges.ts';
import { runIfStepsReadable } from './batches.ts';
import type { StoreDeps } from './store-deps.ts';

/** Deletes finished jobs: those past their retention (prune), and those that an operator names (purge). */
export class FinishedJobs {
  readonly #session: Session;
  readonly #audit: AuditTrail;
  readonly #clock: Clock;
  readonly #dialect: SqlDialect;
  readonly #continuations: Continuations;
  readonly #expired: ExpiredJobs;

  constructor(deps: StoreDeps, continuations: Continuations) {
    const { session, dialect } = deps;
    this.#session = session;
    this.#audit = new AuditTrail(deps);
    this.#clock = deps.clock;
    this.#dialect = dialect;
    this.#continuations = continuations;
    this.#expired = new ExpiredJobs(session, prunable => this.#delete(prunable));
  }

  async prune(policy: SharedPrunePolicy): Promise<Pruned> {
    const now = this.#clock.now();
    const forLimits = await unlessSpared({ session: this.#session, dialect: this.#dialect }, policy, now);
    const forBatches = await unlessMember({ session: this.#session, dialect: this.#dialect }, now);
    const forChildren = unlessResultIsNeeded(this.#session.tables, this.#dialect.dependenciesBy, now);
    const forParents = unlessRetriedWithParent(this.#session.tables, this.#dialect.dependenciesBy);

    return this.#expired.prune(policy, sql`${forLimits} ${forBatches} ${forChildren} ${forParents}`, now);
  }

  /** @returns the number of deleted jobs */
  async purge(
    keys: readonly JobKey[],
    states: readonly FinishedState[],
    by: DoneBy & Conditional = {},
  ): Promise<number> {
    if (keys.length === 0 || states.length === 0) {
      return 0;
    }
    const condition = conditionOf(this.#session.tables, by.onlyIf, this.#dialect);
    const prunable: Prunable = { of: 'keys', keys: keys.map(hashedKey), states, condition };

    return (await this.#delete(prunable, by.actor ? each => this.#deleteAudited(each, keys, by) : undefined)).length;
  }

  #deleteAudited(prunable: Prunable, keys: readonly JobKey[], by: DoneBy): Promise<DeletedRow[]> {
    const asked = new Map(keys.map(key => [rowKeyOf(key), key]));

    return this.#session.atomically(async run => {
      const rows = await this.#dialect.deleteFinished(sessionWithin(this.#session, run), prunable);
      await this.#audit.note(
        run,
        by,
        rows.map(row => noteOf('purge', asked.get(rowKey(row))!, 'deleted')),
      );
      return rows;
    });
  }

  /**
   * A role that runs no workflows may lack privileges on the table of steps. Jobs are deleted all the same, and any steps
   * are left to `pruneOrphanedSteps`.
   */
  async #delete(
    prunable: Prunable,
    deleteRows = (each: Prunable) => this.#dialect.deleteFinished(this.#session, each),
  ): Promise<DeletedRow[]> {
    const deleted = await deleteRows(prunable).catch((error: unknown) => {
      if (this.#session.isTransaction || !(error instanceof SchemaMissingError || isPermissionDenied(error))) {
        throw error;
      }
      return deleteRows({ ...prunable, ignoresSteps: true });
    });
    await this.#continuations.afterDeletion(deleted);

    return deleted;
  }
}

type Page = ExpiredPage & { readonly condition: Statement };

type Pruned = Omit<PruneAnswer, 'executors'>;

/** A part of a state's jobs that one statement reads. */
interface Scan {
  readonly state: FinishedState;
  readonly range: PruneRange;
  /** Selects the expired jobs, if the range also has others. */
  readonly filter?: Statement;
}

/** Bounds the jobs that one statement passes because they stay longer. */
const maxRowsPerScan = 10_000;
/** Bounds the failed statements of one call when the database refuses to delete most rows. */
const maxRefusals = 100;

/**
 * Deletes jobs whose retention has ended. An application's foreign key or trigger may reject the deletion of a row.
 * That row would be in every batch and block all pruning, so the others are then deleted by key, one page per call.
 */
class ExpiredJobs {
  readonly #session: Session;
  readonly #delete: (prunable: Prunable) => Promise<DeletedRow[]>;
  readonly #ranges = new PruneRanges();
  /** The last row that `#deleteByKey` tried, per state or filtered range. The next `prune()` continues after it. */
  readonly #positions = new Map<PruneRange | FinishedState, ExpiredRow>();
  /** Where the last batch ended, if it was full. Each batch would otherwise read all spared jobs before it again. */
  #resume: { readonly state: FinishedState; readonly from: Micros } | null = null;

  constructor(session: Session, deleteJobs: (prunable: Prunable) => Promise<DeletedRow[]>) {
    this.#session = session;
    this.#delete = deleteJobs;
  }

  /**
   * @param condition further conditions on the job `j`, each beginning with `and`
   * @throws the error of a rejected row, after deleting other rows, so that it is reported as long as it persists
   */
  async prune(policy: SharedPrunePolicy, condition: Statement, now: Micros): Promise<Pruned> {
    const refusals: unknown[] = [];
    let [jobs, hasMore] = [0, false];

    for (const { state, range, filter } of this.#scans(policy, now)) {
      if (jobs >= policy.limit) break;

      const page = { state, ...range, limit: policy.limit - jobs, condition: sql`${filter ?? sql``} ${condition}` };
      const key = filter ? range : state;
      try {
        const before = filter ? await this.#endOfPage(page) : page.before;
        const rows = await this.#delete({ of: 'state', ...page, before });
        jobs += rows.length;
        const isFull = jobs >= policy.limit;
        range.from = isFull ? rows.reduce((last, row) => Math.max(last, Number(row.finished_at)), 0) : before;
        hasMore ||= before < page.before;
        if (isFull && !filter && refusals.length === 0) this.#resume = { state, from: range.from };
        this.#positions.delete(key);
      } catch (error) {
        if (!isRowRejected(error)) {
          throw error;
        }
        refusals.push(error);
        await this.#deleteByKey(key, page);
      }
    }

    if (refusals.length > 0) {
      throw refusals[0];
    }
    return { jobs, ...(hasMore && { hasMore }) };
  }

  #scans({ finishedBefore, exceptions = [] }: SharedPrunePolicy, now: Micros): Scan[] {
    const resume = this.#resume;
    this.#resume = null;

    const scans = finishedStates.flatMap((state): Scan[] => {
      const [own, before] = [exceptions.filter(each => each.state === state), finishedBefore[state]];
      if (own.length === 0) return before === null ? [] : [{ state, range: { from: 0, before } }];

      const filter = hasExpired(own, before);
      return this.#ranges.unread(own, before, now).map(range => ({ state, range, filter }));
    });
    // The last batch of a backlog goes on from the start, for the jobs that were locked or spared until now.
    const resumed = scans.find(({ state, filter }) => state === resume?.state && !filter);
    return resumed ? [{ ...resumed, range: { ...resumed.range, from: resume!.from } }, ...scans] : scans;
  }

  async #endOfPage(page: ExpiredPage): Promise<Micros> {
    const [row] = await this.#session.read(endOfPage(this.#session.tables, { ...page, limit: maxRowsPerScan }));
    // The page includes that instant, so that it advances however many jobs finished at once.
    return row === undefined ? page.before : Number(row.finished_at) + 1;
  }

  /** Doubles the batch size after a success and halves it after a rejection. Skips a row that is rejected alone. */
  async #deleteByKey(key: PruneRange | FinishedState, page: Page): Promise<void> {
    const { read, tables } = this.#session;
    const rows = await read(expiredKeys(tables, page, this.#positions.get(key)));
    let tried = 0;

    for (let size = 1, refusals = 0; tried < rows.length && refusals < maxRefusals;) {
      const some = rows.slice(tried, tried + size);
      const isDeleted = await this.#tryDelete(some, page);

      tried += isDeleted || some.length === 1 ? some.length : 0;
      refusals += isDeleted ? 0 : 1;
      size = isDeleted ? size * 2 : Math.ceil(some.length / 2);
    }

    if (tried === rows.length && rows.length < page.limit) {
      this.#positions.delete(key);
    } else {
      this.#positions.set(key, rows[tried - 1]!);
    }
  }

  async #tryDelete(rows: readonly ExpiredRow[], { state, before, condition }: Page): Promise<boolean> {
    const keys = rows.map(({ scope_hash, id }) => [scope_hash, id] as const);

    try {
      // The job may have been retried and have finished again since it was read.
      await this.#delete({
        of: 'keys',
        keys,
        states: [state],
        condition: sql`and (j.finished_at < ${before}) is true ${condition}`,
      });
      return true;
    } catch (error) {
      if (!isRowRejected(error)) {
        throw error;
      }
      return false;
    }
  }
}

/**
 * An `and` condition on the job `j` that leaves out the members of an active job's batches, and the failures and
 * results that a retry of their owner may read. A deleted failure would count as cancelled. Empty if there is no batch.
 */
async function unlessMember(
  { session, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  now: Micros,
): Promise<Statement> {
  const { tables } = session;
  if ((await runIfStepsReadable({ session, dialect }, anyBatch(tables))).length === 0) {
    return sql``;
  }

  const job = { scopeHash: 'j.scope_hash', id: 'j.id' };
  const isFailure = sql`j.state in ('failed', 'interrupted') and o.state <> 'succeeded'`;
  const isNeeded = sql`(o.finished_at is null or (${isFailure}) or (j.result is not null and ${mayReadResults(sql`o`, now)}))`;
  // PostgreSQL expects `is not null` to hold for nearly all rows. With `not`, it would plan to read every expired job.
  return sql`and (case when ${hasOwner(tables, dialect.dependenciesBy, job, isNeeded)} then null else 1 end) is not null`;
}

/** An `and` condition on the job `j` that leaves out what limits still need. */
async function unlessSpared(
  { session: { read, tables }, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  policy: SharedPrunePolicy,
  now: Micros,
): Promise<Statement> {
  if (!mayNeedSparing(policy, now)) {
    return sql``;
  }

  const rows = await read(limitMetadata(tables, false));
  const [overridden] = rows.length === 0 ? [] : await read(longestOverriddenPeriod(tables, dialect.keys.predicates));
  const defined = rows.flatMap(row => definedLimits([row.metadata]));
  const { finishedFrom, unorderedNames } = sparedJobs(defined, Number(overridden?.period_ms ?? 0), now);
  const isCounted = finishedFrom === null ? sql`1 = 0` : sql`j.finished_at >= ${finishedFrom}`;
  const mayBeOrdered = unorderedNames.length === 0 ? sql`` : sql`and j.name not in (${list(unorderedNames)})`;

  return sql`and (j.limit_key <> '' and (${isCounted} or (j.state = 'interrupted' ${mayBeOrdered}))) is not true`;
}

/** Implements `PrunesLimitKeys`. */
export async function pruneLimitKeys(
  { session: { read, write, tables }, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  after: string,
  limit: number,
): Promise<string | null> {
  const keys = (await read(pageOfKeys(tables, after, tables.syntax.limit(limit)))).map(row => row.limit_key);
  if (keys.length > 0) {
    await write(dialect.keys.deleteUnusedKeys(tables, after, keys.at(-1)!));
  }

  return keys.length < limit ? null : keys.at(-1)!;
}

const beforeAll: StepOwner = { scope_hash: '', id: '', created_at: 0 };

/** Implements `PrunesOrphanedSteps`. */
export async function pruneOrphanedSteps(
  { session, dialect }: Pick<StoreDeps, 'session' | 'dialect'>,
  after: string,
  limit: number,
): Promise<string | null> {
  const position = after === '' ? beforeAll : (JSON.parse(after) as StepOwner);
  const jobs = await session.read(pageOfStepOwners(session.tables, position, limit));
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
