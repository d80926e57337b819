import type { ShownJob } from '../shown/job-values.ts';

/** `cust:42`, but no URL. */
export function hasSubjectForm(text: string): boolean {
  return /^\p{L}[\p{L}\d_.-]*:[^\s/"]+$/u.test(text);
}

/** Whether a search for `order:42` leaves the job out, because it is about another order, such as `order:7`. */
export function hasOtherSubject({ id, subject = '' }: ShownJob, text: string): boolean {
  const idStart = text.lastIndexOf(':') + 1;
  const isSameNoun = subject.slice(0, idStart).toLowerCase() === text.slice(0, idStart).toLowerCase();

  const isOtherId = hasSubjectForm(text) && isSameNoun && subject.slice(idStart) !== text.slice(idStart);
  // A subject needs no colon: `ORD-421` isn't `ORD-42` either.
  const isLongerNumber =
    subject.toLowerCase().startsWith(text.toLowerCase()) && /^\d\d/.test(subject.slice(text.length - 1));

  return id !== text && (isOtherId || isLongerNumber);
}
