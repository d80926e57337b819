import type { JobKey } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import { microsOfMs, type Micros } from '../../core/basics/clock.ts';
import type {
  DefinedLimit,
  DueKey,
  KeyBacklog,
  KeyChange,
  KeySearch,
  KeySettings,
  KeyState,
  LaneName,
  LimitKeyStore,
  StartQuestion,
} from '../../core/contracts/limits.ts';
import { isRealKey } from '../../core/job/limit.ts';
import type { JobState } from '../../core/job/states.ts';
import { nextTurn } from '../../core/loops/waiting.ts';
import { definedLimits } from '../../core/rules/executor-metadata.ts';
import { defaultKeySettings, maxSkewMs, noteOfKeyChange } from '../../core/rules/limit-keys.ts';
import type { KeyStatements, KeyStateRow } from '../sql/claims/key-statements.ts';
import { hashedKey } from '../sql/job-row.ts';
import { changeKey, findKeys, interruptedKeys, keyBacklogs, limitMetadata } from '../sql/limit-keys.ts';
import type { Session } from '../sql/session.ts';
import { AuditTrail } from './audit-trail.ts';
import { runIfStepsReadable } from './batches.ts';
import { findLanes } from './lane-queries.ts';
import type { StoreDeps } from './store-deps.ts';

/** The jobs and keys that `dueKeys` samples: in all lanes together, and at least in each. */
const sample = { total: 500, perLane: 5 };
const lanesPerStatement = 20;
const backlogsPerStatement = 20;

/** Stores the settings of limit keys, and reads their load. */
export class MikroOrmLimitKeyStore implements LimitKeyStore {
  readonly #deps: StoreDeps;
  readonly #reads: Session;
  readonly #sql: KeyStatements;

  constructor(deps: StoreDeps) {
    this.#deps = deps;
    this.#reads = deps.searching ?? deps.session;
    this.#sql = deps.dialect.keys;
  }

  async change(key: string, change: KeyChange, actor: string | null): Promise<void> {
    const { session, clock, hints } = this.#deps;
    const statement = changeKey(session.tables, key, change, actor, clock.now());

    await new AuditTrail(this.#deps).writeOne({ actor: actor ?? undefined }, noteOfKeyChange(key, change), statement);
    hints.send({ kind: 'due' });
  }

  async definitions(): Promise<DefinedLimit[]> {
    const { read, tables } = this.#deps.session;
    return definedLimits((await read(limitMetadata(tables, true))).map(row => row.metadata));
  }

  async findKeys(search: KeySearch): Promise<string[]> {
    const { read, tables } = this.#reads;
    const isEmpty = search.keys.length === 0 && search.configured === undefined;

    return isEmpty ? [] : (await read(findKeys(tables, this.#sql.predicates, search))).map(row => row.limit_key);
  }

  async states(keys: readonly string[]): Promise<KeyState[]> {
    const { read, tables } = this.#reads;
    const { clock } = this.#deps;
    const rows = await read(this.#sql.keyStates(tables, keys, clock.now() + microsOfMs(maxSkewMs)));
    const byKey = new Map(rows.map(row => [row.limit_key, toKeyState(row)]));
    const idle = [...byKey.values()].filter(
      ({ first, last, running }) => first !== null && last !== null && running === 0,
    );
    const holders =
      idle.length === 0
        ? []
        : await runIfStepsReadable(
            this.#deps,
            this.#sql.suspendedHolders(
              tables,
              idle.map(({ key }) => key),
            ),
          );
    for (const { limit_key: key, next_run_at: dueAt, ...job } of holders) {
      byKey.set(key, { ...byKey.get(key)!, first: { ...job, nextRunAt: Number(dueAt) } });
    }
    // SQLite is synchronous, and the caller may have more batches.
    await nextTurn();

    return keys.map(key => byKey.get(key)!);
  }

  async backlogs(keys: readonly string[], limit: number): Promise<KeyBacklog[]> {
    const { read, tables } = this.#reads;
    const backlogs: KeyBacklog[] = [];
    for (const some of slicesOf(keys, backlogsPerStatement)) {
      const offset = backlogs.length;
      for (const { asked, waiting, examined } of await read(keyBacklogs(tables, some, limit + 1))) {
        backlogs[offset + Number(asked)] = {
          count: Math.min(Number(waiting), limit),
          isMore: Number(examined) > limit,
        };
      }
    }

    return backlogs;
  }

  async nthNewestStarts(questions: readonly StartQuestion[]): Promise<Array<Map<string, Micros>>> {
    const { read, tables } = this.#reads;
    const rows = questions.length === 0 ? [] : await read(this.#sql.nthNewestStarts(tables, questions));
    const answers = questions.map(() => new Map<string, Micros>());
    for (const row of rows.filter(({ started_at }) => started_at !== null)) {
      answers[Number(row.question)]!.set(row.limit_key, Number(row.started_at));
    }

    return answers;
  }

  async dueKeys(isAsked: (lane: LaneName) => boolean): Promise<DueKey[]> {
    const { read, tables } = this.#reads;
    const lanes = (await findLanes(this.#reads, this.#deps.dialect)).filter(isAsked);
    const limit = Math.max(Math.floor(sample.total / lanes.length), sample.perLane);
    const found = new Map<string, DueKey>();

    for (const some of slicesOf(lanes, lanesPerStatement)) {
      for (const row of await read(this.#sql.dueKeys(tables, some, this.#deps.clock.now(), limit))) {
        const { queue, name, version } = some[Number(row.lane)]!;
        const key = isRealKey(row.limit_key) ? row.limit_key : null;
        const id = JSON.stringify([queue, name, version, key]);
        const firstDueAt = Math.min(Number(row.first_due_at), found.get(id)?.firstDueAt ?? Infinity);
        found.set(id, { queue, name, version, key, firstDueAt });
      }
    }

    return [...found.values()];
  }

  async countBeforeInKey(job: JobKey, upTo: number): Promise<number> {
    const { read, tables } = this.#reads;
    const [row] = await read(this.#sql.countBeforeInKey(tables, ...hashedKey(job), this.#deps.clock.now(), upTo));

    return Number(row?.count ?? 0);
  }

  async interruptedKeys(names: readonly string[], limit: number) {
    const { read, tables } = this.#reads;
    const rows = await read(interruptedKeys(tables, names, limit));

    return rows.map(row => ({ key: row.limit_key, since: Number(row.since) }));
  }
}

type SettingsColumns = [boolean | number, number | null, number | null, number, string | null, Micros | null];
type JobColumns = [string, string, string, string, string, JobState, Micros];

function toKeyState(row: KeyStateRow): KeyState {
  return {
    key: row.limit_key,
    settings: parsed(row.settings, toSettings) ?? defaultKeySettings,
    running: Number(row.running),
    first: parsed(row.first_job, ([scope, id, queue, name, version, state, nextRunAt]: JobColumns) => {
      return { scope, id, queue, name, version, state, nextRunAt };
    }),
    last: parsed(row.last_attempt, ([name, version, at]: [string, string, Micros]) => ({ name, version, at })),
  };
}

function toSettings([paused, concurrency, max, perMs, changedBy, updatedAt]: SettingsColumns): KeySettings {
  return { isPaused: Boolean(paused), concurrency, rate: max === null ? null : { max, perMs }, changedBy, updatedAt };
}

function parsed<Values, T>(json: string | unknown[] | null, convert: (columns: Values) => T): T | null {
  return json === null ? null : convert((typeof json === 'string' ? JSON.parse(json) : json) as Values);
}
