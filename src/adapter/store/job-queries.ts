import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import { dateOf, type Micros } from '../../core/basics/clock.ts';
import type { AuditAnswer, BulkCall } from '../../core/contracts/audit-queries.ts';
import type {
  BriefJob,
  ExecutorSnapshot,
  JobCount,
  JobFilter,
  JobQueries,
  ListedJob,
  ReasonCount,
  SearchAnswer,
  SearchRequest,
} from '../../core/contracts/job-queries.ts';
import type { ListRequest } from '../../core/contracts/store.ts';
import type { PeriodCounts } from '../../core/contracts/statistics-queries.ts';
import { dedupeHash, type DedupeKey } from '../../core/job/dedupe.ts';
import { parseLog, type JobLogLine } from '../../core/job/log.ts';
import type { AttemptSnapshot, JobDetails, JobFamily, JobSnapshot } from '../../core/job/snapshot.ts';
import type { StoredResult } from '../../core/job/result.ts';
import { scopeHash as hashOf } from '../../core/job/option-checks.ts';
import { readStored } from '../../core/job/stored-fields.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { problemsField } from '../../core/rules/executor-metadata.ts';
import { readLogs } from '../sql/attempt-logs.ts';
import { listByKey } from '../sql/dedupe.ts';
import { cancelledChildren, parentsAmong } from '../sql/dependencies.ts';
import { readExecutorNames } from '../sql/executors.ts';
import {
  hashedKey,
  rowKey,
  rowKeyOf,
  toAttemptSnapshot,
  toBriefJob,
  toSnapshot,
  type SnapshotRow,
} from '../sql/job-row.ts';
import { readAttempts, readJob, readResults } from '../sql/jobs.ts';
import {
  briefSearch,
  countJobs,
  countJobsByReason,
  dependenciesOf,
  jobsWithId,
  readDetails,
  readPayloads,
  readExecutors,
  toDetails,
  type BriefRow,
} from '../sql/search/queries.ts';
import type { SearchStatements, SoughtKey } from '../sql/search/search-statements.ts';
import { readTogether, type Session } from '../sql/session.ts';
import type { Selected } from '../sql/statement.ts';
import { pruneStatistics, readStatistics, toPeriodCounts, writeStatistics } from '../sql/statistics.ts';
import { unionAll } from '../sql/syntax.ts';
import { AuditTrail, type AuditDeps } from './audit-trail.ts';
import { MikroOrmLaneQueries } from './lane-queries.ts';
import { JobSearch } from './search.ts';
import type { StoreDeps } from './store-deps.ts';

/** The job store's queries: lookups by key, lists, searches and counts, plus the audit log and statistics. */
export class MikroOrmJobQueries extends MikroOrmLaneQueries implements JobQueries {
  readonly #session: Session;
  readonly #byteLength: StoreDeps['dialect']['byteLength'];
  readonly #childrenOf: StoreDeps['dialect']['childrenOf'];
  readonly #searching: Session;
  readonly #bulkSearching: Session;
  readonly #audit: AuditTrail;
  readonly #statistics: StoredStatistics;
  readonly #statements: SearchStatements;

  constructor(deps: AuditDeps & Pick<StoreDeps, 'clock' | 'searching' | 'bulkSearching'>) {
    const { searching = deps.session, bulkSearching = deps.session } = deps;
    super({ ...deps, session: searching });
    this.#searching = searching;
    this.#bulkSearching = bulkSearching;
    this.#audit = new AuditTrail(deps);
    this.#statistics = new StoredStatistics({ ...deps, session: searching });
    const { search, childrenOf, byteLength } = deps.dialect;
    this.#byteLength = byteLength;
    this.#childrenOf = childrenOf;
    this.#session = deps.session;
    this.#statements = search;
  }

  async get(key: JobKey): Promise<JobSnapshot | null> {
    const { read, tables } = this.#session;
    const [row] = await read(readJob(tables, ...hashedKey(key)));

    return row === undefined ? null : toSnapshot(row);
  }

  async listByKey(key: DedupeKey): Promise<JobSnapshot[]> {
    const { read, tables } = this.#session;
    return (await read(listByKey(tables, dedupeHash(key)))).map(toSnapshot);
  }

  async results(scope: string, ids: readonly string[]): Promise<StoredResult[]> {
    return readStoredResults(this.#session, scope, ids);
  }

  async attempts(key: JobKey): Promise<AttemptSnapshot[]> {
    const { read, tables } = this.#session;
    return (await read(readAttempts(tables, ...hashedKey(key)))).map(row => toAttemptSnapshot(key, row));
  }

  async logs(key: JobKey, lastAttempts: number): Promise<JobLogLine[]> {
    const { read, tables } = this.#session;
    const rows = await read(readLogs(tables, ...hashedKey(key), lastAttempts));
    return rows.toReversed().flatMap(({ ordinal, log }) => parseLog(Number(ordinal), String(log)));
  }

  async executorNames(ids: readonly string[]): Promise<ReadonlyArray<Record<'id' | 'name' | 'host', string>>> {
    return this.#session.read(readExecutorNames(this.#session.tables, ids));
  }

  async list(filter: JobFilter, { hasTimeout = true, ...page }: ListRequest): Promise<ListedJob[]> {
    const session = hasTimeout ? this.#searching : this.#bulkSearching;
    return readTogether(session, within => new JobSearch(within, this.#statements).list(filter, page));
  }

  async search(filter: JobFilter, request: SearchRequest): Promise<SearchAnswer> {
    return this.#found(this.#statements, toSnapshot, filter, request);
  }

  async searchBriefly(
    filter: JobFilter,
    request: SearchRequest & { readonly listed?: number },
  ): Promise<SearchAnswer<BriefJob>> {
    return this.#found(
      briefSearch(this.#statements, filter, request.listed ?? request.limit),
      toBriefJob,
      filter,
      request,
    );
  }

  async find(id: string): Promise<JobSnapshot[]> {
    return readTogether(this.#searching, within => findJobs(within, this.#statements, id));
  }

  async details(key: JobKey): Promise<JobDetails | null> {
    return (await this.detailsOfAll([key]))[0] ?? null;
  }

  async detailsOfAll(keys: readonly JobKey[], maxBytes?: number): Promise<JobDetails[]> {
    const { read, tables } = this.#searching;
    if (keys.length === 0) return [];

    const lookup = (key: SoughtKey) =>
      maxBytes === undefined ? readDetails(tables, key) : readPayloads(tables, this.#byteLength, key, maxBytes);
    // A union of lookups uses the primary key whatever the statistics say, which a list of keys doesn't.
    const hashed = keys.map(hashedKey);

    return (await read(this.#statements.forEachKey?.(hashed, lookup) ?? unionAll(hashed.map(lookup)))).map(toDetails);
  }

  async family(key: JobKey, limit: number): Promise<JobFamily> {
    return readTogether(this.#searching, within => readDependencyGraph(within, this.#statements, key, limit));
  }

  async counts(filter: JobFilter): Promise<JobCount[]> {
    const { read, tables } = this.#session;
    return (await read(countJobs(tables, filter, this.#statements))).map(toCount);
  }

  async countsByReason(filter: JobFilter): Promise<ReasonCount[]> {
    const { read, tables } = this.#session;
    return (await read(countJobsByReason(tables, filter, this.#statements))).map(row =>
      Object.freeze({ reason: row.failure_reason, count: Number(row.count) }),
    );
  }

  async cancelledChildren(parents: readonly JobKey[]): Promise<JobKey[]> {
    const { read, tables } = this.#session;
    const rows = await read(cancelledChildren(tables, this.#childrenOf(tables, parents.map(hashedKey))));

    return rows.map(({ id }) => ({ scope: parents[0]!.scope, id }));
  }

  async areParents(keys: readonly JobKey[]): Promise<boolean[]> {
    const { read, tables } = this.#session;
    const rows = keys.length === 0 ? [] : await read(parentsAmong(tables, keys.map(hashedKey)));
    const parents = new Set(rows.map(rowKey));

    return keys.map(key => parents.has(rowKeyOf(key)));
  }

  async noteCall(call: BulkCall): Promise<string | null> {
    return this.#audit.noteCall(call);
  }

  async audit(...given: Parameters<Required<JobQueries>['audit']>): Promise<AuditAnswer> {
    return this.#audit.read(...given);
  }

  async pruneAudit(before: Micros, limit: number): Promise<number> {
    return this.#audit.prune(before, limit);
  }

  async writeStatistics(counts: PeriodCounts): Promise<void> {
    return this.#statistics.write(counts);
  }

  async statistics(from: Micros, before: Micros): Promise<PeriodCounts[]> {
    return this.#statistics.read(from, before);
  }

  async pruneStatistics(before: Micros, limit = Number.MAX_SAFE_INTEGER): Promise<number> {
    return this.#statistics.prune(before, limit);
  }

  async executors(options: Parameters<JobQueries['executors']>[0]): Promise<ExecutorSnapshot[]> {
    const { read, tables } = this.#session;
    return (await read(readExecutors(tables, options))).map(toExecutorSnapshot);
  }

  async #found<R extends BriefRow, Job>(
    statements: SearchStatements<R>,
    toJob: (row: R) => Job,
    filter: JobFilter,
    request: SearchRequest,
  ): Promise<SearchAnswer<Job>> {
    const { rows, ...found } = await readTogether(this.#searching, within => {
      return new JobSearch(within, statements).find(filter, request);
    });

    return { ...found, jobs: rows.map(({ row }) => toJob(row)) };
  }
}

function toCount(row: Selected<ReturnType<typeof countJobs>>): JobCount {
  return Object.freeze({
    queue: row.queue,
    name: row.name,
    version: row.version,
    state: row.state,
    count: Number(row.count),
  });
}

function toExecutorSnapshot(row: Selected<ReturnType<typeof readExecutors>>): ExecutorSnapshot {
  const said = readStored(row.metadata, said => said as Partial<ExecutorSnapshot>) ?? {};

  return Object.freeze({
    id: row.id,
    name: row.name,
    host: row.host,
    state: row.state,
    leaseUntil: row.lease_until === null ? null : dateOf(Number(row.lease_until)),
    startedAt: dateOf(Number(row.started_at)),
    definitions: said.definitions ?? null,
    queues: said.queues ?? null,
    concurrency: said.concurrency ?? null,
    ...(said.queueConcurrency && { queueConcurrency: said.queueConcurrency }),
    ...(said.retentionMs && { retentionMs: said.retentionMs }),
    running: Number(row.running),
    ...(Array.isArray(said.schedules) && { schedules: said.schedules }),
    ...problemsField(said.problems),
  });
}

const scopeBatchSize = 500;
const idBatchSize = 100;

/** Finds an id in all scopes, a batch of scopes at a time. The cost grows with the number of scopes, not of jobs. */
async function findJobs({ read, tables }: Session, statements: SearchStatements, id: string): Promise<JobSnapshot[]> {
  const rows: SnapshotRow[] = [];

  for (let last = '', isMore = true; isMore;) {
    const hashes = (await read(statements.scopeHashes(tables, last, scopeBatchSize))).map(({ hash }) => hash);
    rows.push(...(hashes.length === 0 ? [] : await read(jobsWithId(tables, hashes, [id]))));
    last = hashes.at(-1) ?? last;
    isMore = hashes.length === scopeBatchSize;
    await nextTurn();
  }

  return rows.sort((a, b) => Number(b.created_at) - Number(a.created_at)).map(toSnapshot);
}

async function readStoredResults(
  { read, tables }: Session,
  scope: string,
  ids: readonly string[],
): Promise<StoredResult[]> {
  const rows: StoredResult[] = [];
  for (const some of slicesOf(ids, idBatchSize)) {
    rows.push(...(await read(readResults(tables, hashOf(scope), some))));
  }

  return rows;
}

async function readDependencyGraph(
  { read, tables }: Session,
  statements: SearchStatements,
  key: JobKey,
  limit: number,
): Promise<JobFamily> {
  const [scopeHash, id] = hashedKey(key);
  const rows = await read(statements.dependencyGraph(tables, [scopeHash, id], limit + 1));
  const jobs = rows.slice(0, limit).flatMap(row => (row.id === null ? [] : toSnapshot(row)));
  const found = new Set(jobs.map(job => job.id));
  if (!found.has(id)) {
    return Object.freeze({ jobs: [], edges: [], isMore: false });
  }

  const dependencies = found.size === 1 ? [] : await read(dependenciesOf(tables, scopeHash, [...found]));
  const edges = dependencies
    .map(row => Object.freeze({ parentId: row.parent_id, childId: row.job_id }))
    .filter(({ parentId, childId }) => found.has(parentId) && found.has(childId));

  return Object.freeze({ jobs: Object.freeze(jobs), edges: Object.freeze(edges), isMore: rows.length > limit });
}

const readBatchSize = 500;

/** Writes, reads and prunes the job attempt counters, which are stored per executor and time period. */
class StoredStatistics {
  readonly #deps: Pick<StoreDeps, 'session'>;

  constructor(deps: Pick<StoreDeps, 'session'>) {
    this.#deps = deps;
  }

  async write(counts: PeriodCounts): Promise<void> {
    const { write, tables } = this.#deps.session;
    await write(writeStatistics(tables, counts));
  }

  async read(from: Micros, before: Micros): Promise<PeriodCounts[]> {
    const { read, tables } = this.#deps.session;
    const found: PeriodCounts[] = [];

    for (let after = { since: from, executorId: '' }, isMore = true; isMore;) {
      const rows = await read(readStatistics(tables, after, before, readBatchSize));
      found.push(...rows.map(toPeriodCounts));
      after = found.at(-1) ?? after;
      isMore = rows.length === readBatchSize;
      await nextTurn();
    }

    return found;
  }

  async prune(before: Micros, limit: number): Promise<number> {
    const { write, tables } = this.#deps.session;
    return (await write(pruneStatistics(tables, before, limit))).length;
  }
}
