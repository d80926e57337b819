import { setImmediate } from 'node:timers/promises';
import { slicesOf } from '../../../core/basics/slices.ts';
import { errorKind } from '../../../core/input/error-kind.ts';
import type { JobDetails, JobKey } from '../../../index.ts';
import { nullIfTooSlow } from '../queries/too-slow.ts';
import { tokensOf, valuesIn } from '../../../core/redaction/json-text.ts';
import { mask } from '../../../core/redaction/quoted-values.ts';
import { isSecretKey } from '../../../core/redaction/labels.ts';
import { createRedactor, redacted } from '../../../core/redaction/secrets.ts';
import type { Reader, Source } from './reader.ts';

/** How the texts of one job appear to one reader. */
export interface JobMask {
  /** Whether it hides every text. */
  readonly isRestricted: boolean;
  /** The submitted payload, as JSON. */
  readonly payload: string;
  readonly repairedPayload: string | null;
  readonly text: (text: string) => string;
  /** A stored error, or its first line. A restricted mask leaves its class and code. */
  readonly error: (error: string) => string;
  readonly subject: (subject: string) => string;
  readonly stepName: (name: string) => string;
  /** JSON that a handler has returned, or null if all of it is hidden. @param key the name under which it is stored */
  readonly value: (json: string, key?: string) => string | null;
}

/** Whether a shown text has a mask or a placeholder, and so can't serve as a filter or a key. */
export function isMasked(text: string): boolean {
  return text.includes('‹hidden');
}

const hiddenPayload = '"‹hidden payload›"';

/** For a reader without `mayReadPayloads`. */
export const restrictedMask: JobMask = {
  isRestricted: true,
  payload: hiddenPayload,
  repairedPayload: null,
  text: () => mask,
  error: error => errorKind(error).text,
  subject: () => mask,
  stepName: name => name.replace(/(?<=:).*/s, mask),
  value: () => null,
};

/** For the other readers, if a list hasn't read a job's payloads. */
export const reducedMask: JobMask = {
  ...restrictedMask,
  error: error => `${errorKind(error).text} ‹hidden in this list›`,
};

/**
 * Masks by the hidden values of both payloads, because the attempts before an edit ran with the original.
 *
 * @param origin the job from which it has its subject and metadata, which may repeat a payload that it didn't get
 */
export function maskOf(reader: Reader, job: JobDetails, origin?: JobDetails | null): JobMask {
  if (!reader.mayReadPayloads) {
    return restrictedMask;
  }

  const original = redacted(job.payload, reader.redact, job);
  const repaired = job.repairedPayload === null ? null : redacted(job.repairedPayload, reader.redact, job);
  const inherited = origin?.isRepaired ? redacted(origin.payload, reader.redact, origin) : null;
  const secrets = [original, repaired, inherited].flatMap(payload => payload?.secrets ?? []);
  const text = createRedactor(reader, secrets);

  return {
    ...textMask(text),
    payload: original.text,
    repairedPayload: repaired?.text ?? null,
    subject: subject => {
      // `password-reset:42` reads like a labelled secret, unless the payload shows its `42`. Only the original counts,
      // or a user could test guesses by editing them in.
      let words: ReadonlySet<string> | undefined;
      const isShown = (word: string) => (words ??= wordsOf(original.text)).has(word);
      return createRedactor(reader, secrets, rest => isShown(rest) || rest.split(':').every(isShown))(subject);
    },
    value: valueMask(reader, job, secrets, text),
  };
}

/** Like `maskOf()`, and reads the job's origin if it has one. */
export async function readMask(source: Source, job: JobDetails): Promise<JobMask> {
  const [key] = source.reader.mayReadPayloads ? originOf(job) : [];
  return maskOf(source.reader, job, key && (await source.in(key.scope).get(key.id, { payload: true })));
}

/** The job that a failure job or a copy was made from. */
function originOf({ scope, failure, copyOf }: JobDetails): JobKey[] {
  const id = failure?.id ?? copyOf;
  return id === undefined ? [] : [{ scope, id }];
}

/** For texts that belong to no stored job, and so have no payload whose secrets they could repeat. */
export function plainMask(reader: Reader): JobMask {
  return reader.mayReadPayloads ? textMask(createRedactor(reader, [])) : restrictedMask;
}

function textMask(text: (text: string) => string): JobMask {
  // A handler may build a step's suffix from the payload. The rest of the name comes from the definition.
  const stepName = (name: string) => name.replace(/(?<=:).*/s, suffix => text(suffix));
  return { ...restrictedMask, isRestricted: false, text, error: text, subject: text, stepName };
}

/** The payloads up to this size are read together, which keeps the statement for 50 jobs below 5 MB. */
const maxListedBytes = 100_000;
const jobsPerRead = 100;

/**
 * Reads the payloads of a page's jobs in one statement. Larger ones follow singly, within `source.bytesLeft`.
 *
 * @param ifDeleted the mask of a job that doesn't exist
 */
export async function masksOf(
  source: Source,
  keys: readonly JobKey[],
  ifDeleted = reducedMask,
): Promise<(key: JobKey) => JobMask> {
  const { reader } = source;
  if (!reader.mayReadPayloads || reader.redact === 'none') {
    const same = plainMask(reader);
    return () => same;
  }

  const jobs = await listedPayloads(source, keys);
  const origins = jobs && (await listedPayloads(source, [...jobs.values()].flatMap(originOf)));
  if (jobs === null || origins === null) {
    return () => reducedMask;
  }

  const masks = new Map<string, JobMask>();
  for (const [name, listed] of jobs) {
    const [listedOrigin] = originOf(listed).map(key => origins.get(nameOf(key)));
    const job = await withPayloads(source, listed);
    const origin = job && listedOrigin && (await withPayloads(source, listedOrigin));
    masks.set(name, job === null || origin === null ? reducedMask : rowMask(maskOf(reader, job, origin), job));
  }

  return key => masks.get(nameOf(key)) ?? ifDeleted;
}

/** Null if they exceed what is left to read, or after a timeout. */
async function withPayloads(source: Source, listed: JobDetails): Promise<JobDetails | null> {
  if (listed.payload !== '') return listed;
  if (source.bytesLeft <= maxListedBytes) return null;

  // Masking is synchronous, and so is SQLite: yield to the event loop.
  await setImmediate();
  const maxBytes = Number.isFinite(source.bytesLeft) ? source.bytesLeft : undefined;
  const [job] = (await nullIfTooSlow(source.unfiltered().admin.detailsOfAll([listed], maxBytes))) ?? [];
  // A read in vain counts too, which bounds the number of statements.
  source.bytesLeft -= job?.payload ? job.payload.length + (job.repairedPayload?.length ?? 0) : 10 * maxListedBytes;

  return job?.payload ? job : null;
}

/** Keeps no reference to the payloads, so that a list holds one large job in memory at a time. */
function rowMask(how: JobMask, job: JobDetails): JobMask {
  const subject = how.subject(job.subject ?? '');
  return { ...textMask(how.text), subject: () => subject };
}

/** Null after a timeout. A payload that is too large is empty. */
async function listedPayloads(source: Source, keys: readonly JobKey[]): Promise<Map<string, JobDetails> | null> {
  const found = new Map<string, JobDetails>();
  const distinct = new Map(keys.filter(({ scope }) => source.maySee(scope)).map(key => [nameOf(key), key]));
  for (const slice of slicesOf([...distinct.values()], jobsPerRead)) {
    const jobs = await nullIfTooSlow(source.unfiltered().admin.detailsOfAll(slice, maxListedBytes));
    if (jobs === null) return null;
    for (const job of jobs) found.set(nameOf(job), job);
  }

  return found;
}

function nameOf({ scope, id }: JobKey): string {
  return JSON.stringify([scope, id]);
}

/** What a subject may be built from: the strings and numbers of a payload, and the `user` of a key `user` or `userId`. */
function wordsOf(json: string): ReadonlySet<string> {
  const words = new Set<string>();
  for (const { key, start, end } of valuesIn(json)) {
    const text = json.slice(start, end);
    if (/^["\d-]/.test(text)) words.add(text.startsWith('"') ? (JSON.parse(text) as string) : text);
    if (key !== null) words.add(key.replace(/(?:Id|_id)$/, ''));
  }

  return words;
}

/** Each value of a result is searched for each secret of the payload. More pairs than this would take seconds. */
const maxPairs = 5_000_000;

/**
 * Masks JSON like a payload, and its other keys and values like an error, because a handler may return a secret of the
 * payload anywhere. All calls of the returned function share `maxPairs`.
 */
function valueMask(
  { redact }: Reader,
  job: JobDetails,
  secrets: readonly string[],
  maskText: (text: string) => string,
): JobMask['value'] {
  // A comma precedes each further value of a hidden array or object.
  const secretCount = secrets.reduce((sum, stored) => sum + stored.split(',').length, 0);
  let pairsLeft = maxPairs;

  return (json, key = '') => {
    if (redact !== 'none' && isSecretKey(key)) {
      return null;
    }

    const { text } = redacted(json, redact, job);
    const scalars = [...tokensOf(text)].filter(token => /^["\d-]/.test(token.text));
    if (text.trim() === hiddenPayload || scalars.length * secretCount > pairsLeft) {
      return null;
    }
    pairsLeft -= scalars.length * secretCount;

    const parts: string[] = [];
    let offset = 0;
    for (const { start, text: token } of scalars) {
      const value = token.startsWith('"') ? (JSON.parse(token) as string) : token;
      // Only the first word of a placeholder within a URL would be replaced.
      const masked = maskText(value.replace(/(?<!^)‹hidden [^‹›]*›\d*/g, mask));
      if (masked !== value) {
        parts.push(text.slice(offset, start), JSON.stringify(masked));
        offset = start + token.length;
      }
    }

    return parts.join('') + text.slice(offset);
  };
}
