import type { Micros } from '../../../core/basics/clock.ts';
import type { Submission } from '../../../core/job/submission.ts';
import { InvalidMessageError, type FrozenMessage } from '../../../core/messages/message.ts';
import { isOrdered, orderedKeysOf } from '../../../core/rules/insert-rules.ts';
import { startingWith } from '../../sql/statement-patterns.ts';
import type { Tables } from '../../sql/tables.ts';

/** The transaction or savepoint of a call or write. */
interface Scope {
  readonly isRolledBack: boolean;
}

/** One call of `add()`. */
export interface Addition {
  madeIn: Scope;
  /** It is `unit.outbox.add()`, whose writes nothing expects before the commit. */
  readonly isOfUnit: boolean;
  hasFailed?: boolean;
}

interface Pending {
  /** Those of the call, because the EntityManager's schema may change before the commit. */
  readonly tables: Tables;
  readonly addition: Addition;
  /** Where it was inserted. After a rollback there, it is inserted again. */
  writtenIn?: Scope;
}

export interface PendingRow extends Pending {
  readonly message: FrozenMessage & { readonly createdAt: Micros };
}

export interface PendingJob extends Pending {
  submission: Submission;
}

/** `all` is for the commit. `early` leaves the writes of `unit.outbox.add()` for it, as far as the order allows. */
export type Extent = 'all' | 'early';

const savepointCommand = startingWith(
  /(savepoint|release|rollback(?:\s+work|\s+transaction)?\s+to)\s+(?:savepoint\s+)?["`]?([^\s"`;]+)/,
);
const setsTenant = startingWith(
  /use\b|(re)?set\s+(local\s+|session\s+)?"?(search_path|schema|role|authorization|all|\w+"?\."?\w+)\b/,
);
const callsSetConfig = /\bset_config\s*\(/i;
const literalOrComment = /'[^']*'|--[^\n]*|\/\*.*?(?:\*\/|$)/gs;

/** A statement has its values inlined, and users' text must not count, whether or not the dialect has backslash escapes. */
function selectsTenant(sql: string): boolean {
  if (!sql.includes(';') && !callsSetConfig.test(sql)) return setsTenant.test(sql);

  return hasTenantCode(sql) && hasTenantCode(sql.replace(/\\./gs, ''));
}

function hasTenantCode(sql: string): boolean {
  const code = sql.replace(literalOrComment, ' ');
  return callsSetConfig.test(code) || code.split(';').some(statement => setsTenant.test(statement));
}

/**
 * The outbox rows and subscribers' jobs that a transaction inserts after its final flush. The row locks of that flush
 * then put the messages of concurrent transactions in the order of their writes.
 */
export class PendingMessages {
  /** Set by the first `jobs.outbox.add()`. Inserts in this transaction or savepoint, after the calls queued there. */
  write: ((transaction: object, extent: Extent) => Promise<void>) | undefined;
  /** Resolves once `observe()` gets the connection's statements. */
  observing: Promise<void> | undefined;
  #hasMissedTenant = false;
  /** The connection's savepoints. The first entry stands for those from before the first `jobs.outbox.add()`. */
  readonly #savepoints: Array<{ name?: string | undefined; isRolledBack: boolean }> = [{ isRolledBack: false }];
  readonly #rows: PendingRow[] = [];
  readonly #rowsById = new Map<string, PendingRow[]>();
  readonly #jobs: PendingJob[] = [];
  readonly #orderedJobs = new Map<string, PendingJob[]>();

  /** The unwritten rows of a message id, in any outbox. */
  rowsOf(id: string): PendingRow[] {
    return this.#rowsById.get(id)?.filter(isDue) ?? [];
  }

  addRow(row: PendingRow): void {
    this.#rows.push(row);
    append(this.#rowsById, row.message.id, row);
  }

  addJob(job: PendingJob): void {
    this.#jobs.push(job);
    if (isOrdered(job.submission)) append(this.#orderedJobs, job.submission.limitKey!, job);
  }

  /** @throws InvalidMessageError for the commit, if the rows could reach another tenant than that of their call */
  rows(extent: Extent): PendingRow[] {
    if (extent === 'all' && this.#hasMissedTenant) throw missedTenantError();

    const due = this.#rows.filter(isDue);
    if (extent === 'all') return due;

    const waitingKeys = new Set<string | null>();
    return due.filter(({ message: { key }, addition }) => {
      if (addition.isOfUnit) waitingKeys.add(key);
      return !waitingKeys.has(key);
    });
  }

  jobs(extent: Extent): PendingJob[] {
    const due = this.#jobs.filter(isDue);
    if (extent === 'all') return due;

    const lastOfKey = new Map<string | undefined, number>();
    due.forEach(({ submission, addition }, index) => addition.isOfUnit || lastOfKey.set(submission.limitKey, index));
    return due.filter(({ submission }, index) => index <= (lastOfKey.get(submission.limitKey) ?? -1));
  }

  /**
   * The jobs so far that must be inserted before these submissions, because they have the same ordered key. Call the
   * result just before the insert, because an earlier call may write them until then.
   */
  jobsBefore(submissions: readonly Submission[], { job: table }: Tables): () => PendingJob[] {
    const lists = orderedKeysOf(submissions).map(key => this.#orderedJobs.get(key) ?? []);
    const lengths = lists.map(({ length }) => length);
    const precedes = (job: PendingJob) => job.tables.job.sql === table.sql && isDue(job);

    return () => lists.flatMap((jobs, index) => jobs.slice(0, lengths[index]).filter(precedes));
  }

  /** Whether the statement selects a tenant, and so must follow the inserts of the `jobs.outbox.add()` calls so far. */
  mustPrecede(sql: string): boolean {
    return selectsTenant(sql) && this.rows('early').length + this.jobs('early').length > 0;
  }

  /** What happens now in `record` is also undone by the rollback of a savepoint that MikroORM doesn't know. */
  scopeOf(record: Scope): Scope {
    const savepoint = this.#savepoints.at(-1)!;
    return {
      get isRolledBack() {
        return record.isRolledBack || savepoint.isRolledBack;
      },
    };
  }

  /** Call it for each statement that the transaction's connection sends. */
  observe(sql: string): void {
    this.#hasMissedTenant ||= this.mustPrecede(sql);
    const [, verb, quoted] = savepointCommand.exec(sql) ?? [];
    if (verb === undefined) return;

    const name = quoted!.toLowerCase();
    const index = this.#savepoints.findLastIndex(each => each.name === name);
    if (/^release/i.test(verb)) {
      // Its writes now belong to the savepoint before it.
      for (const each of this.#savepoints.slice(Math.max(index, 0))) each.name = undefined;
      return;
    }
    if (/^rollback/i.test(verb)) {
      for (const each of this.#savepoints.splice(Math.max(index, 0))) each.isRolledBack = true;
    }
    this.#savepoints.push({ name, isRolledBack: false });
  }
}

function isDue({ addition, writtenIn }: Pending): boolean {
  return !addition.hasFailed && !addition.madeIn.isRolledBack && (writtenIn?.isRolledBack ?? true);
}

function missedTenantError(): InvalidMessageError {
  return new InvalidMessageError('key', 'be written for its tenant', {
    message:
      'A schema, role or setting was changed through Kysely or knex after `outbox.add()`, whose insert waits for the ' +
      'commit. Send that statement with `em.execute()`.',
  });
}

function append<T>(lists: Map<string, T[]>, key: string, item: T): void {
  const list = lists.get(key) ?? [];
  lists.set(key, list);
  list.push(item);
}
