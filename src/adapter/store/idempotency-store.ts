import type { Clock, Micros } from '../../core/basics/clock.ts';
import type { AttemptRef } from '../../core/contracts/attempt.ts';
import type { ClaimKeyAnswer, IdempotencyStore } from '../../core/contracts/idempotency-store.ts';
import type { RequestRecords } from '../../core/internal-api/request-records.ts';
import { scopeHash, uniqueHash } from '../../core/job/option-checks.ts';
import {
  claimKey,
  completeKey,
  deleteRequest,
  insertRequest,
  pruneKeys,
  readKey,
  readRequest,
  releaseKey,
  updateRequest,
  type ClaimRow,
  type KeyRequest,
} from '../sql/idempotency.ts';
import type { Session } from '../sql/session.ts';

/** Stores the idempotency keys of `job.once` and of the dashboard's forms. */
export class MikroOrmIdempotencyStore implements IdempotencyStore, RequestRecords {
  readonly #session: Session;
  readonly #clock: Clock;

  constructor({ session, clock }: { readonly session: Session; readonly clock: Clock }) {
    this.#session = session;
    this.#clock = clock;
  }

  /**
   * Claims a key, or reads why it can't be claimed. If the attempt that owns the key has ended, the next iteration
   * takes the key over, but only from that attempt's fencing token. That is safe because every attempt has its own
   * token, so an ended owner can't become active again.
   */
  async claimKey(attempt: AttemptRef, key: string, expiresAt: Micros): Promise<ClaimKeyAnswer> {
    const { read, tables, write } = this.#session;
    const request = requestOf(attempt, key);
    let endedToken: string | null = null;

    for (;;) {
      const claimed = await write(claimKey(tables, request, endedToken, expiresAt, this.#clock.now()));
      if (claimed.length > 0) {
        return { answer: 'claimed' };
      }

      const [found] = await read(readKey(tables, request));
      if (found === undefined) {
        return { answer: 'lost' };
      }
      const answer = whyNotClaimed(found, this.#clock.now());
      if (answer !== null) {
        return answer;
      }
      endedToken = found.is_held ? null : found.owner_token;
    }
  }

  async completeKey(
    attempt: AttemptRef,
    key: string,
    value: string | null,
    expiresAt: Micros,
  ): Promise<'completed' | 'lost'> {
    const { tables, write } = this.#session;
    const completed = await write(completeKey(tables, requestOf(attempt, key), value, expiresAt));

    return completed.length > 0 ? 'completed' : 'lost';
  }

  async releaseKey(attempt: AttemptRef, key: string): Promise<void> {
    await this.#session.write(releaseKey(this.#session.tables, requestOf(attempt, key)));
  }

  async pruneKeys(limit: number): Promise<number> {
    return (await this.#session.write(pruneKeys(this.#session.tables, limit, this.#clock.now()))).length;
  }

  async addRequest(key: string, record: string, expiresAt: Micros): Promise<boolean> {
    return (await this.#session.write(insertRequest(this.#session.tables, key, record, expiresAt))).length > 0;
  }

  async setRequest(key: string, record: string | null): Promise<void> {
    const { tables, write } = this.#session;
    await write(record === null ? deleteRequest(tables, key) : updateRequest(tables, key, record));
  }

  async getRequest(key: string): Promise<string | null> {
    const [found] = await this.#session.read(readRequest(this.#session.tables, key));
    return found?.value ?? null;
  }
}

/** Returns null if the key has become claimable. */
function whyNotClaimed(found: ClaimRow, now: Micros): ClaimKeyAnswer | null {
  if (found.state === 'completed') {
    return Number(found.result_expires_at) > now ? { answer: 'completed', value: found.value } : null;
  }

  const isHeld = found.state === 'in_progress' && found.is_held && Number(found.claim_expires_at) > now;
  return isHeld ? { answer: 'in_progress' } : null;
}

function requestOf({ scope, id, token }: AttemptRef, key: string): KeyRequest {
  return { keyHash: uniqueHash(scope, key), key, scopeHash: scopeHash(scope), id, token };
}
