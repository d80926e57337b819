import { createHash } from 'node:crypto';
import type { RequestRecords } from '../../core/internal-api/request-records.ts';
import { sleep } from '../../core/loops/waiting.ts';
import type { Clock, Micros } from '../../index.ts';
import type { Access } from '../access/access.ts';
import type { Action, Outcome } from '../actions/action.ts';

/** What is stored of a submitted form. */
export interface RequestRecord {
  /** When the action started or, once it has an outcome, ended. */
  readonly at: Micros;
  /** Absent while the action runs, and if its process died. Null if it threw. */
  readonly outcome?: Outcome | null;
  /** The `digestOf()` the form that has the outcome. */
  readonly digest?: string;
}

const keptMicros = 24 * 3600 * 1e6;
/** Less than the 30 s after which many proxies give up. */
const maxWaitMs = 20_000;
const pollMs = 50;

/** Identifies a submission by its page's request id, its URL and what the user has chosen or typed. */
export function submissionId(
  { requestId, formFields }: Access,
  { state, rewrittenField }: Action,
  query: URLSearchParams,
  form: URLSearchParams,
): string {
  // A CSRF token may differ each time that the page is rendered.
  const ignored = [
    'told',
    rewrittenField,
    ...('fields' in state ? state.fields : []),
    ...formFields.map(([name]) => name),
  ];
  const identifying = (params: URLSearchParams) => [...params].filter(([name]) => !ignored.includes(name));

  return hashOf([requestId, identifying(query), identifying(form)]).slice(0, 32);
}

/** Tells the texts of a `rewrittenField` apart. They may hold secrets, so it includes the request id, which isn't stored. */
export function digestOf({ requestId }: Access, { rewrittenField }: Action, form: URLSearchParams): string | undefined {
  return rewrittenField && hashOf([requestId, form.get(rewrittenField)]);
}

/** One user's submission of one form, as all processes see it. */
export class FormSubmission {
  readonly #records: RequestRecords;
  readonly #clock: Clock;
  readonly #key: string;

  /** The actor is part of the key, so that a link can't show one user a result that another has worded. */
  constructor(records: RequestRecords, clock: Clock, actor: string, id: string) {
    this.#records = records;
    this.#clock = clock;
    this.#key = hashOf(['dashboard request', actor, id]);
  }

  /** Returns whether this request is the first, and so may run the action. */
  claim(): Promise<boolean> {
    const at = this.#clock.now();
    return this.#records.addRequest(this.#key, JSON.stringify({ at }), at + keptMicros);
  }

  /** @param outcome null if the action threw, and may have changed something */
  finish(outcome: Outcome | null, digest?: string): Promise<void> {
    return this.#records.setRequest(this.#key, JSON.stringify({ at: this.#clock.now(), outcome, digest }));
  }

  /** Frees the claim of an action that has changed nothing, so that the form can be submitted again. */
  release(): Promise<void> {
    return this.#records.setRequest(this.#key, null);
  }

  async read(): Promise<RequestRecord | null> {
    return JSON.parse((await this.#records.getRequest(this.#key)) ?? 'null') as RequestRecord | null;
  }

  /** Waits a limited time for the first request to end. Returns null if that has released its claim. */
  async awaitFirst(): Promise<RequestRecord | null> {
    const deadline = performance.now() + maxWaitMs;
    for (;;) {
      const record = await this.read();
      const isRunning = record !== null && record.outcome === undefined;
      if (!isRunning || this.#clock.now() - record.at > maxWaitMs * 1000 || performance.now() > deadline) {
        return record;
      }
      await sleep(pollMs, new AbortController().signal);
    }
  }
}

function hashOf(parts: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(parts)).digest('hex');
}
