import { inboxAccess, type InboxAccess } from '../../src/unit-of-work/broker-call.ts';

/** Lets the consumers of `jobs` start ordered replays at once, for a test without live traffic on another replica. */
export function withoutReplayNotice<T extends { readonly unitOfWork: object }>(jobs: T): T {
  const access = Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess;
  const { deadLettersOf } = access;
  access.deadLettersOf = (...args) => Object.assign(deadLettersOf(...args), { noticeMs: 0 });

  return jobs;
}
