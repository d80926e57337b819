import type { Clock, CreationClock, Micros } from '../../core/basics/clock.ts';
import { keyText, type JobKey } from '../../core/basics/job-key.ts';
import { compareTexts } from '../../core/basics/text.ts';
import type { DoneBy } from '../../core/contracts/audit-queries.ts';
import type {
  FireAnswer,
  Firing,
  JobTemplate,
  PutBack,
  RecurringChanges,
  RecurringJob,
  RecurringLane,
  RecurringStore,
  RecurringUpsert,
  Resumption,
} from '../../core/contracts/recurring-store.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import type { JobSnapshot } from '../../core/job/snapshot.ts';
import { refuseUnreadable } from '../../core/job/stored-fields.ts';
import type { Submission } from '../../core/job/submission.ts';
import { occurrencesOf } from '../../core/recurring/occurrences-of.ts';
import { noteOf } from '../../core/rules/audit-note.ts';
import { dueLanesOf } from '../../core/rules/claim-rules.ts';
import type { RecurringAdvance } from '../sql/dialect.ts';
import { hashedKey, rowKey, toSnapshot } from '../sql/job-row.ts';
import {
  activeOfRecurring,
  busyRecurring,
  changedRecurring,
  farthestRecurring,
  listRecurring,
  lockRecurring,
  nextRecurring,
  pageOfRecurring,
  pauseRecurring,
  readRecurring,
  readRecurringWithIds,
  recurringLanes,
  removeOtherRecurring,
  removeRecurring,
  resumeRecurring,
  reviseRecurring,
  rewindRecurring,
  toRecurringJob,
  upsertRecurring,
} from '../sql/recurring.ts';
import type { Run } from '../sql/statement.ts';
import { AuditTrail, type AuditDeps } from './audit-trail.ts';
import { withIdleTimeout, type StoreDeps } from './store-deps.ts';
import { insertOrGet } from './inserts.ts';

type RecurringStoreDeps = AuditDeps & Pick<StoreDeps, 'clock' | 'hints'>;

export class MikroOrmRecurringStore implements RecurringStore {
  readonly #deps: RecurringStoreDeps;
  readonly #audit: AuditTrail;
  readonly #clock: Clock;
  readonly #creationClock: CreationClock;

  constructor(deps: RecurringStoreDeps) {
    this.#deps = deps;
    this.#audit = new AuditTrail(deps);
    this.#clock = deps.clock;
    this.#creationClock = deps.creationClock;
  }

  async upsertRecurring(job: RecurringUpsert): Promise<void> {
    const { session } = this.#deps;
    await session.write(upsertRecurring(session.tables, job, this.#clock.now()));
    this.#changed();
  }

  async replaceRecurring(scope: string, jobs: readonly RecurringUpsert[]): Promise<string[]> {
    const { dialect, session } = this.#deps;
    const removed = await withIdleTimeout(session, dialect, async run => {
      for (const job of [...jobs].sort((a, b) => compareTexts(a.id, b.id))) {
        await run(upsertRecurring(session.tables, job, this.#clock.now()));
      }

      return run(
        removeOtherRecurring(
          session.tables,
          scopeHash(scope),
          jobs.map(({ id }) => id),
        ),
      );
    });

    this.#changed();
    return removed.map(row => row.id);
  }

  async getRecurring(key: JobKey): Promise<RecurringJob | null> {
    const { session } = this.#deps;
    const [row] = await session.read(readRecurring(session.tables, ...hashedKey(key)));

    return row === undefined ? null : toRecurringJob(row);
  }

  async recurringWithIds(scope: string, ids: readonly string[]): Promise<RecurringJob[]> {
    const { session } = this.#deps;
    return (await session.read(readRecurringWithIds(session.tables, scopeHash(scope), ids))).map(toRecurringJob);
  }

  async listRecurring(scope: string): Promise<RecurringJob[]> {
    const { session } = this.#deps;
    return (await session.read(listRecurring(session.tables, scopeHash(scope)))).map(toRecurringJob);
  }

  async pageOfRecurring(after: JobKey | null, limit: number): Promise<RecurringJob[]> {
    const { session, searching = session } = this.#deps;
    const place = after === null ? (['', ''] as const) : hashedKey(after);

    return (await searching.read(pageOfRecurring(session.tables, place, limit))).map(toRecurringJob);
  }

  async changedRecurring(changes: RecurringChanges, after: JobKey | null, limit: number): Promise<RecurringJob[]> {
    const { session } = this.#deps;
    const place = after === null ? (['', ''] as const) : hashedKey(after);

    return (await session.read(changedRecurring(session.tables, changes, place, limit))).map(toRecurringJob);
  }

  reviseRecurring(keys: readonly JobKey[], revised: (job: RecurringJob) => JobTemplate | null): Promise<number> {
    const { dialect, session } = this.#deps;

    return withIdleTimeout(session, dialect, async run => {
      const locked = await run(dialect.lockFreeRecurring(session.tables, keys.map(hashedKey)));
      for (const job of locked.map(toRecurringJob)) {
        const template = revised(job);
        if (template !== null) await run(reviseRecurring(session.tables, { ...job, template }, this.#clock.now()));
      }

      return locked.length;
    });
  }

  async recurringLanes(): Promise<RecurringLane[]> {
    const { session } = this.#deps;
    return (await session.read(recurringLanes(session.tables))).map(({ queue, name, version, ...row }) => {
      const isRefused = Number(row.refused) === 1;
      const [count, nextFireAt] = [Number(row.count), Number(row.next_fire_at)];
      return { queue, name, version, declaredId: row.declared_id, isRefused, count, nextFireAt };
    });
  }

  async removeRecurring(key: JobKey, by: DoneBy = {}): Promise<boolean> {
    const { tables } = this.#deps.session;
    const write = this.#audit.write(by, () => noteOf('remove_recurring', key, 'done'));

    return (await write(removeRecurring(tables, ...hashedKey(key)))).length > 0;
  }

  async pauseRecurring(key: JobKey, by: DoneBy = {}): Promise<boolean> {
    const { tables } = this.#deps.session;
    const write = this.#audit.write(by, () => noteOf('pause_recurring', key, 'done'));
    const rows = await write(pauseRecurring(tables, ...hashedKey(key), this.#clock.now()));

    this.#changed();
    return rows.length > 0;
  }

  async resumeRecurring(key: JobKey, resumption: Resumption, by: DoneBy = {}): Promise<boolean> {
    const { tables } = this.#deps.session;
    const write = this.#audit.write(by, () => noteOf('resume_recurring', key, 'done'));
    const rows = await write(resumeRecurring(tables, ...hashedKey(key), resumption, this.#clock.now()));

    this.#changed();
    return rows.length > 0;
  }

  async dueRecurring(limit: number): Promise<{ readonly due: RecurringJob[]; readonly nextFireAt: Micros | null }> {
    const { session } = this.#deps;
    const now = this.#clock.now();
    const soonest = (await session.read(nextRecurring(session.tables, limit + 1))).map(toRecurringJob);
    const due = soonest.filter(job => job.nextFireAt! <= now);

    return { due: due.slice(0, limit), nextFireAt: soonest[Math.min(due.length, limit)]?.nextFireAt ?? null };
  }

  async fire(firing: Firing): Promise<FireAnswer> {
    return (await this.fireAll([firing]))[0]!;
  }

  async fireAll(firings: readonly Firing[]): Promise<FireAnswer[]> {
    const { dialect, session } = this.#deps;

    const { answers, jobs } = await withIdleTimeout(session, dialect, async run => {
      const rows = await dialect.advanceRecurring(run, session.tables, firings.map(moveOf));
      const won = new Map(rows.map(toRecurringJob).map(job => [keyText(job), job]));
      const made = await this.#make(
        run,
        [...won].map(([key, job]) => {
          const { occurrences, templateOf } = firings.find(firing => keyText(firing.key) === key)!;
          return [{ ...job, template: templateOf?.(job) ?? job.template }, occurrences];
        }),
      );

      const answers = firings.map(({ key }) => {
        return { won: won.has(keyText(key)), created: made.get(keyText(key))?.length ?? 0 };
      });
      return { answers, jobs: [...made.values()].flat() };
    });

    this.#wake(jobs);
    return answers;
  }

  async farthest(): ReturnType<Required<RecurringStore>['farthest']> {
    const { session } = this.#deps;
    return (await session.read(farthestRecurring(session.tables))).map(row => ({
      cron: row.cron,
      timeZone: row.time_zone,
      nextFireAt: Number(row.next_fire_at),
    }));
  }

  async putBack(schedule: PutBack): Promise<number> {
    const { session } = this.#deps;
    const { length } = await session.write(rewindRecurring(session.tables, schedule, this.#clock.now()));

    this.#changed();
    return length;
  }

  async runRecurringNow(key: JobKey, by: DoneBy = {}): Promise<JobSnapshot | null> {
    const { dialect, session } = this.#deps;
    const { tables } = session;

    const { created, active } = await withIdleTimeout(session, dialect, async run => {
      const [row] = await run(lockRecurring(tables, ...hashedKey(key)));
      const made = row === undefined ? undefined : await this.#make(run, [[toRecurringJob(row), [null]]]);
      const [created] = made?.get(keyText(key)) ?? [];
      const [active] =
        made === undefined || created !== undefined ? [] : await run(activeOfRecurring(tables, ...hashedKey(key)));
      if (created !== undefined) {
        await this.#audit.note(run, by, [noteOf('run_recurring', key, created.state, { jobId: created.id })]);
      }

      return { created, active };
    });

    this.#wake(created === undefined ? [] : [created]);
    return created ?? (active === undefined ? null : toSnapshot(active));
  }

  /**
   * Creates a job for each occurrence (scheduled run) of these recurring jobs. The caller must hold the locks on the
   * recurring rows, so that with `overlap: 'skip'` two callers can't both find no unfinished job and each create one.
   *
   * @returns the created jobs, by recurring job key
   */
  async #make(
    run: Run,
    wanted: ReadonlyArray<readonly [job: RecurringJob, occurrences: ReadonlyArray<Micros | null>]>,
  ): Promise<Map<string, JobSnapshot[]>> {
    wanted.forEach(([job]) => refuseUnreadable(job));
    const { dialect, session } = this.#deps;
    const { tables } = session;
    const skipping = wanted.filter(([{ overlap }]) => overlap === 'skip').map(([job]) => hashedKey(job));
    const busy = skipping.length === 0 ? [] : await run(busyRecurring(tables, skipping));
    const isBusy = new Set(busy.map(rowKey));

    const makerOf = new Map<Submission, RecurringJob>();
    for (const [job, occurrences] of wanted) {
      const [scope_hash, id] = hashedKey(job);
      occurrencesOf(job, occurrences, isBusy.has(rowKey({ scope_hash, id }))).forEach(made => makerOf.set(made, job));
    }
    const to = { dialect, tables, run, recurringIdOf: (submission: Submission) => makerOf.get(submission)!.id };
    const results = await insertOrGet(to, [...makerOf.keys()], this.#creationClock);

    const made = new Map<string, JobSnapshot[]>();
    [...makerOf.values()].forEach((maker, index) => {
      made.set(keyText(maker), [...(made.get(keyText(maker)) ?? []), results[index]!.job]);
    });
    return made;
  }

  #wake(created: readonly JobSnapshot[]): void {
    const lanes = dueLanesOf(created);
    if (lanes.length > 0) {
      this.#deps.hints.send({ kind: 'due', lanes });
    }
  }

  #changed(): void {
    this.#deps.hints.send({ kind: 'recurring' });
  }
}

function moveOf({ key, expected, next, occurrences, schedule }: Firing): RecurringAdvance {
  const [scope_hash, id] = hashedKey(key);
  const planned = { planned_cron: schedule?.cron ?? null, planned_zone: schedule?.timeZone ?? null };

  return { scope_hash, id, expected, ...planned, new_next: next, new_last: occurrences.at(-1) ?? null };
}
