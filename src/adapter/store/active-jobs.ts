import type { Clock } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import { noteOf } from '../../core/stores/audit-note.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Conditional } from '../../core/contracts/bulk-changes.ts';
import type { Hints } from '../../core/stores/notification-channel.ts';
import type { CancelAnswer, RunNowAnswer } from '../../core/contracts/operator-answers.ts';
import type { Repair, RepairAnswer } from '../../core/contracts/repair.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { AuditTrail } from './audit/audit-trail.ts';
import type { Continuations } from './continuations.ts';
import { hashedKey, rowKey, rowKeyOf } from '../sql/job-row.ts';
import type { SqlDialect } from '../sql/dialect.ts';
import type { Row, Run, Session } from '../sql/session.ts';
import { cancelJob, cancelJobs, type CancelledRow, type Cancelling } from '../sql/shared/cancel-job.ts';
import { conditionOf } from '../sql/shared/only-if.ts';
import { repairJob } from '../sql/shared/repair-job.ts';
import { runJobNow } from '../sql/shared/run-job-now.ts';
import type { Statement } from '../sql/statement.ts';
import { getMatching, type GetMatching } from './matching-job.ts';
import type { StoreParts } from './store-parts.ts';
import { whyNotCancelled, whyNotDue, whyNotRepaired, writeOrTell } from './write-or-tell.ts';

type CancellingBy = Cancelling & DoneBy & Conditional;

/** Operations on unfinished jobs: cancel, repair and run now. */
export class ActiveJobs {
  readonly #session: Session;
  readonly #audit: AuditTrail;
  readonly #dialect: SqlDialect;
  readonly #clock: Clock;
  readonly #hints: Hints;
  readonly #continuations: Continuations;
  readonly #get: GetMatching;

  constructor(
    { session, dialect, clock, hints, ...others }: StoreParts,
    continuations: Continuations,
    get: (key: JobKey) => Promise<JobSnapshot | null>,
  ) {
    this.#session = session;
    this.#audit = new AuditTrail({ session, dialect, ...others });
    this.#dialect = dialect;
    this.#clock = clock;
    this.#hints = hints;
    this.#continuations = continuations;
    this.#get = getMatching({ session, dialect }, get);
  }

  async cancel(key: JobKey, how: CancellingBy): Promise<CancelAnswer> {
    const condition = conditionOf(how.onlyIf, this.#dialect);
    const cancel = () => cancelJob(this.#session.tables, ...hashedKey(key), how, this.#clock.now(), condition);
    const answer = await this.#writeOrTell(key, cancel, whyNotCancelled, this.#noting(how), how);
    if (typeof answer === 'string') {
      return answer;
    }

    const row = answer as CancelledRow;
    await this.#afterCancel([row]);
    return answerOf(row);
  }

  /** Cancels all unlocked jobs in one statement, then the rest one by one, waiting for their locks. */
  async cancelAll(keys: readonly JobKey[], how: CancellingBy): Promise<CancelAnswer[]> {
    if (keys.length === 0) {
      return [];
    }

    const { tables } = this.#session;
    const write = this.#noting(how);
    const free = this.#dialect.freeJobs(tables, keys.map(hashedKey));
    const condition = conditionOf(how.onlyIf, this.#dialect);
    const rows = (await write(cancelJobs(tables, free, how, this.#clock.now(), condition))) as CancelledRow[];
    await this.#afterCancel(rows);

    const written = new Map(rows.map(row => [rowKey(row), answerOf(row)]));
    const answers: CancelAnswer[] = [];
    for (const key of keys) {
      answers.push(written.get(rowKeyOf(key)) ?? (await this.cancel(key, how)));
    }
    return answers;
  }

  async runNow(key: JobKey, by: DoneBy & Conditional): Promise<RunNowAnswer> {
    const condition = conditionOf(by.onlyIf, this.#dialect);
    const runNow = () =>
      runJobNow(this.#session.tables, ...hashedKey(key), by.actor ?? null, this.#clock.now(), condition);
    const write = this.#audit.write(by, () => noteOf('run_now', key, 'due'));
    const answer = await this.#writeOrTell(key, runNow, whyNotDue, write, by);
    if (typeof answer === 'string') {
      return answer;
    }

    this.#hints.send({ kind: 'due' });
    return 'due';
  }

  async repair(key: JobKey, how: Repair): Promise<RepairAnswer> {
    const repair = () => repairJob(this.#session.tables, ...hashedKey(key), how);
    const write = this.#audit.write(how, () => noteOf('repair', key, 'repaired', how));
    const answer = await this.#writeOrTell(key, repair, job => whyNotRepaired(job, how), write);
    if (typeof answer === 'string') {
      return answer;
    }

    // The job may have moved to a queue that other executors serve.
    this.#hints.send({ kind: 'due' });
    return 'repaired';
  }

  #noting(how: CancellingBy): Run {
    return this.#audit.write(how, (row: CancelledRow) => noteOf('cancel', row, answerOf(row), how));
  }

  async #afterCancel(rows: readonly CancelledRow[]): Promise<void> {
    const isRunning = ({ state }: CancelledRow) => state === 'running';
    await this.#continuations.afterEnding(rows.filter(row => !isRunning(row)));
    rows.filter(isRunning).forEach(({ scope, id }) => this.#hints.send({ kind: 'cancel', key: { scope, id } }));
  }

  #writeOrTell<Reason extends string>(
    key: JobKey,
    update: () => Statement,
    whyNot: (job: JobSnapshot) => Reason | null,
    write: Run,
    how: Conditional = {},
  ): Promise<Row | Reason | 'not_found'> {
    return writeOrTell(
      key,
      () => write(update()),
      () => this.#get(key, how),
      whyNot,
    );
  }
}

/** A running job only gets a cancel request, and keeps running until its executor sees that. */
function answerOf({ state }: CancelledRow): CancelAnswer {
  return state === 'cancelled' ? 'cancelled' : 'requested';
}
