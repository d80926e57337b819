import { errorSummary } from '../../core/input/error-summary.ts';
import { withMasks } from '../../admin/operator/redaction/quoted-values.ts';
import { createRedactor } from '../../admin/operator/redaction/secrets.ts';
import { urlPasswords } from '../../admin/operator/redaction/url-passwords.ts';
import type { AuditEntry, JobSnapshot } from '../../index.ts';

/**
 * Masks a job's errors and progress message as the dashboard does.
 *
 * @param hidden the values hidden in the payload, if that is loaded
 */
export function maskedJob<J extends JobSnapshot>(job: J, hidden?: readonly string[]): J {
  const mask = createRedactor({ redact: 'secrets' }, hidden);
  const { lastError, lastErrorMessage, progressMessage } = job;

  return {
    ...job,
    lastError: lastError && mask(lastError),
    lastErrorMessage: lastErrorMessage && mask(lastErrorMessage),
    progressMessage: progressMessage && mask(progressMessage),
  };
}

/** An error and its cause on one masked line. */
export function errorLine(error: string | null): string {
  return errorSummary(error ?? '', createRedactor({ redact: 'secrets' }));
}

export function maskedAuditEntry(entry: AuditEntry): AuditEntry {
  return { ...entry, details: withoutUrlPasswords(entry.details) };
}

/** Copies JSON data, and masks the passwords of the URLs in its strings. */
export function withoutUrlPasswords<T extends object | string | null>(data: T): T {
  const mask = (_: string, value: unknown) =>
    typeof value === 'string' ? withMasks(value, urlPasswords(value)) : value;
  return JSON.parse(JSON.stringify(data, mask)) as T;
}
