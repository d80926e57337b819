import type { AttemptSnapshot, Control, JobDetails, JobLogLine } from '../../../index.ts';
import type { RedactOptions } from '../redaction/options.ts';
import { createRedactor, redacted } from '../redaction/secrets.ts';

/** The end of a job's log, with its secrets masked. */
export interface MaskedLog {
  readonly lines: readonly JobLogLine[];
  /** Whether the job has lines that aren't among `lines`. */
  readonly isMore: boolean;
}

const maxAttempts = 20;
/** More than one attempt can store. Each line is searched for each secret of the payload. */
const maxLines = 2000;

export async function maskedLogOf(
  jobs: Pick<Control, 'logs'>,
  job: JobDetails,
  redact: RedactOptions['redact'],
): Promise<MaskedLog> {
  const read = job.attemptCount === 0 ? [] : await jobs.logs(job.id, { lastAttempts: maxAttempts + 1 });
  if (read.length === 0 || redact === 'all') {
    return { lines: [], isMore: read.length > 0 };
  }

  const oldest = attemptsIn(read).at(-maxAttempts) ?? 0;
  const shown = read.filter(({ attempt }) => attempt >= oldest).slice(-maxLines);
  // The attempts before a repair had the original payload.
  const payloads = job.repairedPayload === null ? [job.payload] : [job.payload, job.repairedPayload];
  const secrets = payloads.flatMap(payload => [...redacted(payload, redact, job).hidden.values()]);
  const mask = createRedactor({ redact }, secrets);

  return { lines: shown.map(line => ({ ...line, message: mask(line.message) })), isMore: shown.length < read.length };
}

export function attemptsIn(lines: readonly JobLogLine[]): number[] {
  return [...new Set(lines.map(({ attempt }) => attempt))];
}

/** The name and host of an attempt's executor, or its id if they aren't known. The default name is the host. */
export function executorLabel({ executor, executorId }: AttemptSnapshot): string {
  if (executor === undefined) {
    return executorId;
  }

  return executor.name === executor.host ? executor.name : `${executor.name} on ${executor.host}`;
}
