import type { HealthStatus } from '../../../src/index.ts';

/** The argument of a worker process, as JSON. */
export interface WorkerSetup {
  /** The URLs of the modules. */
  readonly role: string;
  readonly database: string;
  readonly library: string;
  readonly address: string;
  readonly now: number;
  readonly seed: number;
  /** A blocked worker continues when this file appears. It holds the time. */
  readonly resumeFile: string;
}

/** Lines on the worker's stdin. */
export type Command =
  | { readonly type: 'advance'; readonly to: number; readonly stalled: readonly number[] }
  | { readonly type: 'set clock'; readonly offset: number }
  | { readonly type: 'start' | 'stop' | 'health' | 'block' | 'block after write' | 'end hangs' };

/** Lines on the worker's stdout. */
export type Report =
  | { readonly type: 'ready' | 'started' | 'stopped' | 'blocked' | 'signal' }
  | ({ readonly type: 'advanced'; readonly isIdle: boolean; readonly waiting: readonly number[] } & Usage)
  | { readonly type: 'health'; readonly status: HealthStatus }
  | ({ readonly type: 'callback' } & Start)
  | ({ readonly type: 'log' } & LogLine);

export interface Usage {
  readonly peakConnections: number;
  readonly peakFailuresPerMinute: number;
}

/** A real start of a callback. */
export interface Start {
  readonly id: string;
  readonly attempt: number;
}

/** A warning or an error. */
export interface LogLine {
  readonly event: string;
  /** The item that it is about, if any. */
  readonly id: string | null;
  /** The beginning of the message and its fields. */
  readonly text: string;
  readonly length: number;
}
