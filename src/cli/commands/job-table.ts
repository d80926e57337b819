import type { ShownJob } from '../../admin/operator/shown/shown-to.ts';
import { errorSummary } from '../../core/input/error-summary.ts';
import type { JobState } from '../../index.ts';
import type { Cell, Column } from '../output/printer.ts';
import { styled, type Span } from '../output/span.ts';
import { formatTime } from '../output/format.ts';

export const jobColumns: readonly Column[] = ['ID', 'SCOPE', 'STATE', 'NAME', 'QUEUE', 'TIME', 'ERROR'].map(title => ({
  title,
}));

/** A job's table row. The scope cell is empty for a job without a scope. */
export function jobRow(job: ShownJob, now: number): readonly Cell[] {
  const { id, scope, name, version, queue, lastError } = job;
  const error = errorSummary(lastError ?? '');

  return [id, scope, stateOf(job.state), nameOf({ name, version }), queue, formatTime(whenOf(job), now), error];
}

/** Formats a job's name and version as `report.build@2`. Version 1 is omitted. */
export function nameOf({ name, version }: { readonly name: string; readonly version: string }): string {
  return version === '1' ? name : `${name}@${version}`;
}

const colors: Readonly<Partial<Record<JobState, 'red' | 'yellow' | 'green' | 'cyan' | 'dim'>>> = {
  failed: 'red',
  interrupted: 'yellow',
  running: 'cyan',
  succeeded: 'green',
  cancelled: 'dim',
};

export function stateOf(state: JobState): Span {
  const style = colors[state];
  return style === undefined ? state : styled(style, state);
}

/** The TIME column: the finish time of a finished job, the due time of a queued one, otherwise the creation time. */
function whenOf({ finishedAt, state, nextRunAt, createdAt }: ShownJob): Date {
  return finishedAt ?? (state === 'queued' ? nextRunAt : createdAt);
}
