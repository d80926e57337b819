import type { HealthStatus } from '../../../../src/index.ts';
import type { App } from '../contracts.ts';

/** The argument of a worker process, as JSON. */
export interface WorkerSetup {
  /** The URLs of the modules. */
  readonly role: string;
  readonly database: string;
  readonly library: string;
  readonly roleName: string;
  readonly address: string;
  readonly receiver: App['receiver'];
  readonly now: number;
  readonly hasExtraStep: boolean;
  readonly isReleased: boolean;
  readonly seed: number;
  /** A blocked worker continues when this file appears. It holds the time. */
  readonly resumeFile: string;
}

/** Lines on the worker's stdin. */
export type Command =
  | ({ readonly type: 'advance'; readonly to: number } & Quiet)
  | { readonly type: 'burst'; readonly seconds: number }
  | { readonly type: 'set clock'; readonly offset: number }
  | { readonly type: 'start' | 'stop' | 'stop and close' | 'health' | 'block' | 'block after write' | 'end hangs' };

/** Lines on the worker's stdout. */
export type Report =
  | { readonly type: 'ready' | 'started' | 'stopped' | 'closed' | 'blocked' | 'signal' }
  | ({ readonly type: 'advanced' } & Progress & Usage)
  | { readonly type: 'health'; readonly status: HealthStatus }
  | ({ readonly type: 'callback' } & Start)
  | ({ readonly type: 'log' } & LogLine);

/** The connections on which nothing will happen unless time passes. */
export interface Quiet {
  /** The local ports of connections to the database. */
  readonly stalled: readonly number[];
  /** The traffic with the broker, as it was when nothing was in transit. */
  readonly settled: readonly Traffic[];
}

export interface Progress {
  readonly isIdle: boolean;
  readonly now: number;
  /** The local ports of the connections that wait for the database. */
  readonly waiting: readonly number[];
  readonly traffic: readonly Traffic[];
  readonly partitions: number | null;
}

/** The bytes of an open connection to the broker. */
export interface Traffic {
  readonly port: number;
  readonly sent: number;
  readonly received: number;
}

export interface Usage {
  readonly peakConnections: number;
  readonly peakBrokerConnections: number;
  readonly peakFailuresPerMinute: number;
}

/** A real start of a callback. */
export interface Start {
  readonly id: string;
  readonly attempt: number;
  /** How many items the callback was called with. */
  readonly batchSize: number;
  /** In microseconds, on a real clock that all processes share. */
  readonly at: number;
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
