import type { JobSnapshot, ScopedJobs } from '../../../index.ts';
import { exitCodes, type ExitCode } from '../../cli-error.ts';
import { nameOf } from '../../screen/header.ts';
import { styled } from '../../screen/span.ts';
import type { Call } from '../command.ts';
import { jobColumns, jobRow } from '../job-table.ts';
import { locate } from '../locate.ts';
import type { Change } from './change.ts';

/** Applies a change to each job that is given by id, and prints each result. */
export async function changeByIds(call: Call, change: Change, confirmed: () => Promise<void>): Promise<ExitCode> {
  const { words, jobs, given, terminal, screen, notes, isJson } = call;
  const ids = [...new Set(words)];
  const found = new Map<string, JobSnapshot | null>();
  for (const id of ids) {
    found.set(id, await locate(jobs, id, given.text('scope')));
  }

  const head = isJson ? notes : screen;
  head.line(nameOf(call));
  if (ids.length > 1) {
    head.table(
      jobColumns,
      [...found.values()].flatMap(job => (job === null ? [] : [jobRow(job, terminal.now())])),
    );
  }
  if ([...found.values()].some(job => job !== null)) {
    await confirmed();
  }

  const results = [];
  for (const [id, job] of found) {
    const how = { actor: terminal.actor, given };
    const answer = job === null ? 'not_found' : await change.one(jobs.scope(job.scope) as ScopedJobs<never>, id, how);
    results.push({ id, scope: job?.scope ?? null, answer });
    if (!isJson) {
      screen.line(...wordsFor(id, change.answers[answer] ?? answer));
    }
  }
  if (isJson) {
    screen.json({ jobs: results });
  }

  return results.every(({ answer }) => isDone(change, answer)) ? exitCodes.fine : exitCodes.needsYou;
}

function isDone({ answers }: Change, answer: string): boolean {
  return answers[answer]?.startsWith('✓') ?? false;
}

function wordsFor(id: string, text: string) {
  return text.startsWith('✓ ')
    ? [styled('green', '✓ '), `${id} ${text.slice(2)}`]
    : [styled('red', '✗ '), `${id} ${text}`];
}
