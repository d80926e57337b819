import {
  InvalidOptionError,
  type AnyDefinition,
  type Clock,
  type HealthOptions,
  type JobDetails,
  type Logger,
} from '../index.ts';
import type { DashboardJobs } from './reach.ts';

/** The options of `createDashboard()`. */
export interface DashboardOptions {
  /** What it shows: your `Jobs`. */
  readonly jobs: DashboardJobs;
  /** Their schemas check edited payloads. Without its definition, a payload can't be edited. @default none */
  readonly definitions?: readonly AnyDefinition[];
  /** Stands above every page, for example `'shop · production'`. @default 'Jobs' */
  readonly title?: string;
  /** Links on the page of a job: to an order, to a trace. They must be relative, http or https. @default none */
  readonly links?: (job: JobDetails) => readonly DashboardLink[];
  /**
   * What of payloads nobody sees. `'secrets'`: values whose key has a word such as `password`, `token` or `card`. `'all'`: whole
   * payloads. A function decides for each value; its path is like `/card/number`. `'none'`: nothing is hidden.
   *
   * @default 'secrets'
   */
  readonly redact?: 'secrets' | 'all' | 'none' | Redact;
  /**
   * Origins that may send forms, such as `'https://admin.example.org'`. Needed only behind a proxy that changes the `Host` header, for
   * browsers that reach it by plain http.
   *
   * @default the address of the page itself
   */
  readonly origins?: readonly string[];
  /** How late a queue may be, as for `jobs.health()`. @default any lag is accepted while executors are working */
  readonly maxLag?: HealthOptions['maxLag'];
  /** The clock of your `Jobs`, if you gave it one. @default the wall clock of this process */
  readonly clock?: Clock;
  /** Gets the errors of pages that couldn't be shown. @default the console */
  readonly logger?: Logger;
}

export interface DashboardLink {
  readonly label: string;
  readonly href: string;
}

/** @param path a JSON pointer: `/lines/0/price` */
export type Redact = (path: string, value: unknown, job: JobDetails) => boolean;

export type CheckedOptions = Required<Omit<DashboardOptions, 'maxLag'>> & Pick<DashboardOptions, 'maxLag'>;

/** @throws InvalidOptionError */
export function checkedOptions(options: DashboardOptions): CheckedOptions {
  if (typeof options !== 'object' || options === null || typeof options.jobs?.scope !== 'function') {
    throw new InvalidOptionError('jobs', 'be your `Jobs`: `createDashboard({ jobs })`', options?.jobs);
  }
  const unknown = Object.keys(options).find(option => !known.includes(option));
  if (unknown !== undefined) {
    throw new InvalidOptionError(unknown, `be a known option (${known.join(', ')})`, undefined);
  }

  const { definitions = [], title = 'Jobs', links = () => [], redact = 'secrets', origins = [] } = options;
  const { jobs, maxLag, clock = systemClock, logger = consoleLogger } = options;
  check('definitions', 'be a list of what `defineJob` made', definitions, isListOf(has('createFromJson')));
  check('title', 'be text', title, value => typeof value === 'string' && value.trim() !== '');
  check('links', 'be a function', links, isFunction);
  check('redact', `be 'secrets', 'all', 'none' or a function`, redact, isRedact);
  check('origins', 'be a list such as https://admin.example.org', origins, isListOf(isOrigin));
  check('clock', 'have a `now()`', clock, has('now'));
  check('logger', 'have the methods of a pino logger', logger, has('error'));

  const given = { jobs, definitions, title, links, redact, origins, clock, logger };
  return Object.freeze(maxLag === undefined ? given : { ...given, maxLag });
}

const known: readonly string[] = [
  'jobs', 'definitions', 'title', 'links', 'redact', 'origins', 'maxLag', 'clock', 'logger',
] satisfies Array<keyof DashboardOptions>; // prettier-ignore

const systemClock: Clock = { now: () => Date.now() * 1000 };
const consoleLogger: Logger = {
  info: () => {},
  warn: () => {},
  // eslint-disable-next-line no-console -- for applications without a logger
  error: (fields, message) => console.error(`[mikro-orm-jobs] ${message}`, fields),
};

function check(option: string, rule: string, value: unknown, isRight: (value: unknown) => boolean): void {
  if (!isRight(value)) {
    throw new InvalidOptionError(option, rule, value);
  }
}

function isListOf(isRight: (value: unknown) => boolean): (value: unknown) => boolean {
  return value => Array.isArray(value) && value.every(isRight);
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
