import { jest } from '@jest/globals';
import type { ClaimAnswer, ClaimRequest } from '../../../src/core/contracts/job-store.ts';
import { until } from '../../support/until.ts';
import type { App } from './each-store.ts';
import { turns } from './latch.ts';

export interface Claim {
  readonly request: ClaimRequest;
  isDone: boolean;
  answer?: ClaimAnswer;
}

/** Records the claims that are sent to the store. */
export function claimsOf({ jobs }: App, after?: (answer: ClaimAnswer) => Promise<void>, before?: () => Promise<void>) {
  const claims: Claim[] = [];
  const send = jobs.store.claim.bind(jobs.store);
  jest.spyOn(jobs.store, 'claim').mockImplementation(async request => {
    const claim: Claim = { request, isDone: false };
    claims.push(claim);
    await before?.();
    const answer = await send(request);
    await after?.(answer);
    Object.assign(claim, { isDone: true, answer });
    return answer;
  });

  return claims;
}

/** Resolves when the claim loop waits: it sends its next claim within a few event loop turns, or not at all. */
export async function quiet(claims: readonly Claim[]): Promise<void> {
  await until(async () => {
    const { length } = claims;
    const isDone = claims.at(-1)?.isDone === true;
    await turns(20);
    return isDone && claims.length === length;
  });
}
