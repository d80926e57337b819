import type { TraceContext } from '../job/trace-context.ts';

/** The JSON in `durable_inbox_content.document`. The receipt has the message's name and version. */
export interface DeadLetterDocument {
  /** The first property, so that SQL can read it without the content. Version 1.4.0 doesn't store it. */
  readonly place?: DeadLetterPlace | undefined;
  readonly content: string;
  readonly key: string | null;
  /** Whether the consumer had a `key` option. Versions up to 1.5.0 don't store it. */
  readonly isKeyExplicit?: boolean | undefined;
  readonly trace?: Partial<TraceContext>;
  /** The properties that `read` has added, from `v8.serialize()` and in base64. JSON would silently change a Buffer. */
  readonly added?: string;
  /** For an unreadable Kafka record: its fields other than the value, encoded like `added`. */
  readonly delivery?: string;
}

/** What orders a dead letter among those of its key. */
export interface DeadLetterPlace {
  /** A hash of its queue, stream or partition. Only the positions of one lane are comparable. */
  readonly lane: string;
  readonly position?: number | undefined;
  /** In microseconds since the Unix epoch. Without a position, it is the time of the first delivery, if that is known. */
  readonly sentAt?: number | undefined;
}
