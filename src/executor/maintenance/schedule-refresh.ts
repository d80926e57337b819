import { microsOfMs, type Clock, type Micros } from '../../core/basics/clock.ts';
import type { JobKey } from '../../core/basics/job-key.ts';
import type { Logger } from '../../core/basics/logger.ts';
import { compareTexts } from '../../core/basics/text.ts';
import type { ExecutorSnapshot } from '../../core/contracts/job-queries.ts';
import type { JobTemplate, RecurringJob, RecurringStore } from '../../core/contracts/recurring-store.ts';
import type { Store } from '../../core/contracts/store.ts';
import type { DefinitionKey } from '../../core/job/conversions.ts';
import type { AnyDefinition } from '../../core/job/definition.ts';
import { limitKeysOf } from '../../core/job/limit.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { serves } from '../../core/monitoring/unserved-jobs.ts';
import { followedTemplate, haveSameOptions } from '../../core/recurring/followed-template.ts';
import { isDeclared, type DeclaredSchedule } from '../../core/recurring/recurring-options.ts';
import { definitionKeyText } from '../../core/rules/executor-metadata.ts';
import type { TaskProgress } from './maintenance.ts';

const pageSize = 200;
/** An upsert is visible later than its `updated_at` says, by its transaction's duration and the clock skew. */
const overlap = microsOfMs(120_000);
/** How often all schedules are read again, for an upsert that came even later. */
const rereadEvery = microsOfMs(3_600_000);

export interface ScheduleRefreshParts {
  readonly recurring: RecurringStore;
  readonly handlers: {
    readonly definitions: readonly DefinitionKey[];
    readonly schedules: readonly DeclaredSchedule[];
    has(key: DefinitionKey): boolean;
    of(key: DefinitionKey): { readonly definition: AnyDefinition };
  };
  /** Lists the other executors. Without it, this one always writes. */
  readonly store?: Pick<Store, 'executors'>;
  readonly lease?: { readonly executorId: string };
  readonly options?: { readonly queues: readonly string[] | null };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** One reading of the schedules, which may take several runs. */
interface Pass {
  readonly began: Micros;
  readonly since: Micros;
  /** The definitions for which this executor has been the writer since the pass began. */
  keys: ReadonlySet<string>;
  after: JobKey | null;
  hasSkipped: boolean;
}

/**
 * Makes schedules follow this executor's definitions. The rows' copies of the options serve the processes that lack the
 * definition. The writer reads each row once, then only those that have changed, and writes only those that differ.
 */
export class ScheduleRefresh {
  readonly #parts: ScheduleRefreshParts;
  /** For each definition, when the last complete pass began. */
  readonly #checkedAt = new Map<string, Micros>();
  readonly #warned = new Set<string>();
  /**
   * Only the first pass changes a row's queue, and it yields to no executor of fewer queues, which may be unable to. A later
   * upsert may come from a newer release that doesn't serve this one's queue, and so could never move the schedule back.
   */
  #isFirstPass = true;
  #rereadAt: Micros = 0;
  #pass: Pass | undefined;

  constructor(parts: ScheduleRefreshParts) {
    this.#parts = parts;
  }

  /** The template with which this executor fires a schedule, whose row may not have been refreshed yet. */
  readonly templateOf = (job: RecurringJob): JobTemplate => {
    const { handlers } = this.#parts;
    const { template } = job;
    if (isDeclared(job)) {
      const own = handlers.schedules.find(({ id }) => id === job.id)?.template;
      const isSame = own !== undefined && definitionKeyText(own) === definitionKeyText(template);
      return isSame ? { ...template, keep: own.keep } : template;
    }

    // A newer release may have added the limit. Only the writer removes a key.
    return { ...limitKeysOf(template), ...this.#followed(job) };
  };

  /**
   * Services that share a database may use one job name, each with its own queue and options. So an executor changes only
   * the schedules of its own queues, and moves none out of them.
   */
  #followed(job: RecurringJob): JobTemplate {
    const { handlers } = this.#parts;
    const { template } = job;
    if (!handlers.has(template) || !this.#serves(template.queue)) return template;

    const followed = followedTemplate(template, handlers.of(template).definition, error => this.#warn(job, error));
    return this.#serves(followed.queue) ? followed : { ...followed, queue: template.queue };
  }

  #serves(queue: string): boolean {
    return this.#parts.options?.queues?.includes(queue) ?? true;
  }

  /** @param isEmpty whether no schedule will fire. After the first pass, that saves an idle executor's statements. */
  async run(mayContinue: () => boolean = () => true, isEmpty = false): Promise<TaskProgress> {
    const { recurring, handlers, options } = this.#parts;
    if (isEmpty && this.#rereadAt > 0 && this.#pass === undefined) return 'done';

    const newer = await newerExecutors(this.#parts, handlers.definitions);
    // Saves reading the rows of a definition that a newer executor serves in all of this one's queues.
    const own = handlers.definitions.filter(({ name, version }) => {
      const queues = options?.queues ?? null;
      return !newer.some(
        executor =>
          (queues !== null || executor.queues === null) &&
          (queues ?? ['']).every(queue => isWriterOf(executor, { name, version, queue })),
      );
    });
    const keys = new Set(own.map(definitionKeyText));
    const pass = (this.#pass ??= this.#begin(keys));
    pass.keys = keys.intersection(pass.keys);
    const changed = { names: [...new Set(own.map(({ name }) => name))], since: pass.since };

    while (pass.keys.size > 0) {
      if (!mayContinue()) return 'backlog';

      const page = await recurring.changedRecurring(changed, pass.after, pageSize);
      await this.#refresh(page, pass, this.#isFirstPass ? [] : newer);
      if (page.length < pageSize) break;

      pass.after = page.at(-1)!;
      await nextTurn();
    }

    this.#pass = undefined;
    if (!pass.hasSkipped) {
      pass.keys.forEach(key => this.#checkedAt.set(key, pass.began));
      this.#isFirstPass = false;
    }
    return 'done';
  }

  #begin(keys: ReadonlySet<string>): Pass {
    const began = this.#parts.clock.now();
    if (began >= this.#rereadAt) {
      this.#rereadAt = began + rereadEvery;
      this.#checkedAt.clear();
    }
    const checkedAt = Math.min(began, ...[...keys].map(key => this.#checkedAt.get(key) ?? 0));

    return { began, since: Math.max(0, checkedAt - overlap), keys, after: null, hasSkipped: false };
  }

  async #refresh(page: readonly RecurringJob[], pass: Pass, newer: readonly ExecutorSnapshot[]): Promise<void> {
    const revised = (job: RecurringJob) => {
      const stored = job.template;
      const isOwn = pass.keys.has(definitionKeyText(stored)) && !newer.some(executor => isWriterOf(executor, stored));
      if (!isOwn || isDeclared(job) || job.unreadable !== undefined) return null;

      const template = { ...this.#followed(job), ...(!this.#isFirstPass && { queue: stored.queue }) };
      return haveSameOptions(template, stored) ? null : template;
    };

    const stale = page.filter(job => revised(job) !== null);
    if (stale.length > 0 && (await this.#parts.recurring.reviseRecurring(stale, revised)) < stale.length) {
      pass.hasSkipped = true;
    }
  }

  #warn({ scope, id, template }: RecurringJob, error: unknown): void {
    const { name, version } = template;
    if (!this.#warned.has(definitionKeyText(template))) {
      this.#warned.add(definitionKeyText(template));
      this.#parts.logger.warn(
        { event: 'schedule_refused', name, version, scope, id, error },
        'a definition refuses the payload of a schedule; upsert the schedule again, or convert its payload in `from`',
      );
    }
  }
}

/**
 * The active executors that started after this one, or all if it isn't listed. Only the newest executor that has a schedule writes it.
 * So two releases that run side by side don't overwrite each other, and the older one takes over after a rollback.
 *
 * @param items what this executor could write. Without any, nothing is read
 */
export async function newerExecutors(
  { store, lease }: Pick<ScheduleRefreshParts, 'store' | 'lease'>,
  items: readonly unknown[],
): Promise<ExecutorSnapshot[]> {
  const active = items.length === 0 ? [] : await store?.executors({ onlyActive: true, skipsRunning: true });
  const executors = (active ?? []).toSorted(newestFirst);
  const own = executors.findIndex(({ id }) => id === lease?.executorId);

  return own === -1 ? executors : executors.slice(0, own);
}

function isWriterOf(executor: ExecutorSnapshot, lane: Pick<JobTemplate, 'name' | 'version' | 'queue'>): boolean {
  return executor.definitions !== null && serves(executor, lane);
}

function newestFirst(a: ExecutorSnapshot, b: ExecutorSnapshot): number {
  return b.startedAt.getTime() - a.startedAt.getTime() || compareTexts(a.id, b.id);
}
