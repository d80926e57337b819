import { keyText } from '../../core/basics/job-key.ts';
import { slicesOf } from '../../core/basics/slices.ts';
import type { JobFilter, ListedJob, ListPosition } from '../../core/contracts/job-queries.ts';
import type { JobLister } from '../../core/contracts/store.ts';

/** Small, because SQLite is synchronous: writing a batch blocks the event loop. */
export const bulkBatch = 250;

/** Jobs, newest first. */
export type Page = readonly ListedJob[];

/** The bounds of a page. A large selection keeps only these in memory, and reads each page again. */
export interface PageRange {
  readonly after: ListPosition | null;
  readonly last: ListPosition | null;
}

/** Reads the jobs of a bulk call in pages, newest first. */
export class BulkPages {
  readonly #store: JobLister;
  readonly #filter: JobFilter;
  readonly #hasTimeout: boolean;
  #buffer: Page = [];
  #range: PageRange = { after: null, last: null };
  #hasEnded = false;

  constructor(store: JobLister, filter: JobFilter, hasTimeout: boolean) {
    this.#store = store;
    this.#filter = filter;
    this.#hasTimeout = hasTimeout;
  }

  /** The bounds of the last page that `next()` returned. */
  get lastRange(): PageRange {
    return this.#range;
  }

  /** Returns the next page, of at most `most` jobs; empty at the end of the list. */
  async next(most: number): Promise<Page> {
    const page = most === 0 ? [] : (await this.peek(this.#range.last === null ? most : bulkBatch)).slice(0, most);
    if (page.length > 0) {
      this.#buffer = this.#buffer.slice(page.length);
      this.#range = { after: this.#range.last, last: page.at(-1)!.position };
    }

    return page;
  }

  /** Returns the next jobs without consuming them. */
  async peek(most = bulkBatch): Promise<Page> {
    if (this.#buffer.length === 0 && !this.#hasEnded) {
      this.#buffer = await this.#list(this.#filter, this.#range.last, Math.min(most, bulkBatch));
      this.#hasEnded = this.#buffer.length === 0;
    }

    return this.#buffer;
  }

  /** Yields the pages of a selection in its order. A range that has outgrown a batch is split, oldest first. */
  async *load(selection: ReadonlyArray<Page | PageRange>): AsyncGenerator<Page> {
    for (const part of selection) {
      yield* 'last' in part ? [...slicesOf(await this.#reread(part), bulkBatch)].reverse() : [part];
    }
  }

  async #reread({ after, last }: PageRange): Promise<Page> {
    // Without a lower bound, a range whose last job no longer matches would scan all older jobs.
    const filter = { ...this.#filter, createdFrom: new Date(Math.floor(last!.createdAt / 1000)) };
    const found: ListedJob[] = [];

    for (let page; (page = await this.#list(filter, found.at(-1)?.position ?? after, bulkBatch)).length > 0;) {
      for (const listed of page) {
        if (listed.position.createdAt < last!.createdAt) return found;
        found.push(listed);
        if (keyText(listed.position) === keyText(last!)) return found;
      }
    }

    return found;
  }

  #list(filter: JobFilter, after: ListPosition | null, limit: number): Promise<Page> {
    return this.#store.list(filter, { after, limit, hasTimeout: this.#hasTimeout });
  }
}
