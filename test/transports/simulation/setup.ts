/** Like a quorum queue of RabbitMQ, a durable consumer of NATS JetStream, and a Kafka topic. */
export const brokerKinds = ['redelivering', 'delaying', 'partitioned'] as const;

export interface Setup {
  readonly broker: (typeof brokerKinds)[number];
  readonly replicas: number;
  /** False for `key: () => null`, with which the replicas compete. */
  readonly hasKeys: boolean;
  /** How many deliveries of a delaying queue may be unanswered. */
  readonly maxAckPending: number;
  /** How often a queue delivers a message at most. */
  readonly deliveryLimit: number;
  /** How long a redelivering queue's source holds a delivery before it requeues it. */
  readonly holdLimitMs: number;
  readonly partitions: number;
  readonly concurrency: number;
  /** 1 for a handler of single messages. */
  readonly batchSize: number;
  readonly poolSize: number;
  readonly maxFailures: number;
}

export const defaultSetup: Setup = {
  broker: 'redelivering',
  replicas: 1,
  hasKeys: true,
  maxAckPending: 1000,
  deliveryLimit: Infinity,
  holdLimitMs: 600_000,
  partitions: 1,
  concurrency: 4,
  batchSize: 1,
  poolSize: 10,
  maxFailures: 3,
};

/** What goes wrong in one call of the handler. A `slow` one outlasts a batch's `splitAfter` and a lease renewal, and a `hang` a whole lease. */
export type Setback = 'fail' | 'snooze' | 'slow' | 'hang' | 'crash';

/**
 * What is wrong with a message until the application is fixed.
 *
 * - `failing`: the handler throws each time, so its dead letter holds its key.
 * - `rejected`: the handler throws a `PermanentError`, which frees its key.
 * - `unstorable`: the same, but its delivery is too large to store, and `read` adds a function.
 * - `unreadable`: `read` throws.
 * - `snoozing`, `hanging`: the handler snoozes each time, or doesn't return.
 * - `refused`: a trigger refuses its receipt.
 *
 * No fix helps a message that is `conflicting` (it has the id of another one) or `filtered` out by the source.
 */
export type Defect =
  | 'failing'
  | 'rejected'
  | 'unstorable'
  | 'unreadable'
  | 'snoozing'
  | 'hanging'
  | 'refused'
  | 'conflicting'
  | 'filtered';

/** A message as its sender knows it. */
export interface Sent {
  /** Its content, which is unique and no part of another one's. */
  readonly label: string;
  readonly id: string;
  readonly key: string | null;
  /** Set to send it to another partition than that of its key. Only its replay then has an order. */
  readonly partition?: number;
  /** The group of its batch. */
  readonly tenant: string;
  /** Each call of the handler takes the first. */
  readonly setbacks: Setback[];
  readonly defect: Defect | null;
  readonly defectAfterFix?: Defect;
}

export const consumerName = 'billing';
