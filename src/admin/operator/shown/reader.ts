import type { Control } from '../../../index.ts';
import type { DashboardJobs } from '../dashboard-jobs.ts';
import type { RedactOptions } from '../../../core/redaction/options.ts';

/** Whom jobs and messages are shown to: a user of the dashboard, or whoever runs the CLI. */
export interface Reader extends RedactOptions {
  readonly scopes: 'all' | readonly string[];
  /** Without it, the reader is restricted: they get no text that a producer or a handler wrote. */
  readonly mayReadPayloads: boolean;
  readonly mayReadMessages: boolean;
  /** Whether lists read payloads and contents of any size to mask their rows, which a page has no time for. */
  readonly readsWhole?: boolean;
}

declare const brand: unique symbol;

/** A value that has passed `shownTo()`. A stored value doesn't have this type, so no page can print one. */
export type Shown<T> = T & { readonly [brand]: true };

/** Only for the modules behind `shownTo()`, on an object that they have built field by field. */
export function asShown<T>(value: T): Shown<T> {
  return value as Shown<T>;
}

/** A reader has asked for a scope that isn't theirs. */
export class ScopeError extends Error {
  /** Null for all scopes, or a resource that has none. */
  readonly scope: string | null;

  constructor(scope: string | null) {
    super('The user may not see this scope.');
    this.scope = scope;
  }
}

/** The stored data within a reader's scopes, unmasked. */
export class Source {
  readonly reader: Reader;
  /** How much of large payloads the lists of this request may still read. */
  bytesLeft: number;
  readonly #jobs: DashboardJobs;

  constructor(reader: Reader, jobs: DashboardJobs) {
    this.reader = reader;
    this.bytesLeft = reader.readsWhole ? Infinity : 10_000_000;
    this.#jobs = jobs;
  }

  maySee(scope: string): boolean {
    return this.reader.scopes === 'all' || this.reader.scopes.includes(scope);
  }

  /** @throws ScopeError */
  in(scope: string): Control {
    return this.for(scope).scope(scope);
  }

  /** @throws ScopeError */
  allScopes(): DashboardJobs {
    return this.for(null);
  }

  /**
   * The whole API, for a call that the caller limits to `scope`.
   *
   * @param scope null: all scopes
   * @throws ScopeError
   */
  for(scope: string | null): DashboardJobs {
    if (scope === null ? this.reader.scopes !== 'all' : !this.maySee(scope)) {
      throw new ScopeError(scope);
    }

    return this.#jobs;
  }

  /** The API for a call across scopes, whose result the caller filters with `maySee()`. */
  unfiltered(): DashboardJobs {
    return this.#jobs;
  }
}
