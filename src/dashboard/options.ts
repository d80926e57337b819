import { listAdvice } from '../core/input/list-advice.ts';
import {
  InvalidOptionError,
  type AnyDefinition,
  type Clock,
  type HealthOptions,
  type JobDetails,
  type Logger,
} from '../index.ts';
import type { Redact } from '../core/redaction/options.ts';
import type { DashboardJobs } from '../admin/operator/dashboard-jobs.ts';

/** The options of `createDashboard()`. */
export interface DashboardOptions {
  /** The `Jobs` instance to display. */
  readonly jobs: DashboardJobs;
  /**
   * Job definitions, whose schemas validate edited payloads. A payload can't be edited without its definition.
   * @default none
   */
  readonly definitions?: readonly AnyDefinition[];
  /** The title in the header of every page, for example `'shop · production'`. @default 'Jobs' */
  readonly title?: string;
  /**
   * Returns links for a job's detail page, such as to an order or a trace. URLs must be relative, http or https.
   * A user without `mayReadPayloads` gets none.
   * @default none
   */
  readonly links?: (job: JobDetails) => readonly DashboardLink[];
  /**
   * Which values of payloads and results are masked. `'secrets'` masks those whose key contains a word such as `password`,
   * `token` or `card`, and the passwords of URLs. A function adds to that, and is called for each value with a path such
   * as `/card/number`. `'all'` takes `mayReadPayloads` and `mayReadMessages` from every user. `'none'` masks nothing.
   *
   * @default 'secrets'
   */
  readonly redact?: 'secrets' | 'all' | 'none' | Redact;
  /**
   * Additional origins that may submit forms, such as `'https://admin.example.org'`. Required only if browsers connect
   * over plain HTTP through a proxy that rewrites the `Host` header.
   *
   * @default the dashboard's own origin
   */
  readonly origins?: readonly string[];
  /**
   * The maximum acceptable queue lag, as in `jobs.health()`.
   * @default any lag is accepted while executors are working
   */
  readonly maxLag?: HealthOptions['maxLag'];
  /** The custom clock of your `Jobs` instance, if it has one. @default the system clock */
  readonly clock?: Clock;
  /** Receives the errors of failed requests. @default the console */
  readonly logger?: Logger;
}

/** A link on a job's detail page. */
export interface DashboardLink {
  readonly label: string;
  readonly href: string;
}

export type CheckedOptions = Required<Omit<DashboardOptions, 'maxLag'>> & Pick<DashboardOptions, 'maxLag'>;

/** @throws InvalidOptionError */
export function checkedOptions(options: DashboardOptions): CheckedOptions {
  if (typeof options !== 'object' || options === null || !isJobs(options.jobs)) {
    throw new InvalidOptionError('jobs', 'be a `Jobs` instance: `createDashboard({ jobs })`', options?.jobs);
  }
  const unknown = Object.keys(options).find(option => !known.includes(option));
  if (unknown !== undefined) {
    const message = `Unknown option \`${unknown}\`. Valid options: ${known.join(', ')}.`;
    throw new InvalidOptionError(unknown, `be a known option (${known.join(', ')})`, undefined, { message });
  }

  const { definitions = [], title = 'Jobs', links = () => [], redact = 'secrets', origins = [] } = options;
  const { jobs, maxLag, clock = systemClock, logger = consoleLogger } = options;
  checkList('definitions', 'be an array of definitions from `defineJob()`', definitions, has('createFromJson'));
  check('title', 'be a non-blank string', title, value => typeof value === 'string' && value.trim() !== '');
  check('links', 'be a function', links, isFunction);
  check('redact', `be 'secrets', 'all', 'none' or a function`, redact, isRedact);
  checkList('origins', 'be an array of origins such as https://admin.example.org', origins, isOrigin);
  check('clock', 'have a `now()` method', clock, has('now'));
  check('logger', 'have the methods of a pino logger', logger, has('error'));

  const resolved = { jobs, definitions, title, links, redact, origins, clock, logger };
  return Object.freeze(maxLag === undefined ? resolved : { ...resolved, maxLag });
}

const known: readonly string[] = [
  'jobs', 'definitions', 'title', 'links', 'redact', 'origins', 'maxLag', 'clock', 'logger',
] satisfies Array<keyof DashboardOptions>; // prettier-ignore

const systemClock: Clock = { now: () => Date.now() * 1000 };
const consoleLogger: Logger = {
  info: () => {},
  warn: () => {},
  // oxlint-disable-next-line no-console -- for applications without a logger
  error: (fields, message) => console.error(`[mikro-orm-jobs] ${message}`, fields),
};

/** Not `instanceof`, because `Jobs` may come from the other module format. */
function isJobs(jobs: Partial<DashboardJobs> | undefined): boolean {
  return (
    has('scope')(jobs) && has('list')(jobs!.limits) && has('detailsOfAll')(jobs!.admin) && has('search')(jobs!.inbox)
  );
}

function check(option: string, rule: string, value: unknown, isValid: (value: unknown) => boolean): void {
  if (!isValid(value)) {
    throw new InvalidOptionError(option, rule, value);
  }
}

function checkList(option: string, rule: string, values: unknown, isValid: (item: unknown) => boolean): void {
  if (!Array.isArray(values) || !values.every(isValid)) {
    throw new InvalidOptionError(option, rule, values, { advice: listAdvice(values, isValid) });
  }
}

function has(method: string): (value: unknown) => boolean {
  return value => isFunction((value as Readonly<Record<string, unknown>> | null)?.[method]);
}

function isRedact(value: unknown): boolean {
  return isFunction(value) || ['secrets', 'all', 'none'].includes(value as string);
}

function isOrigin(value: unknown): boolean {
  return typeof value === 'string' && URL.canParse(value) && new URL(value).origin === value;
}

function isFunction(value: unknown): boolean {
  return typeof value === 'function';
}
