import type { TraceContext } from '../job/trace-context.ts';

/** The JSON in `durable_inbox_content.document`. The receipt has the message's name and version. */
export interface DeadLetterDocument {
  readonly content: string;
  readonly key: string | null;
  readonly trace?: Partial<TraceContext>;
  /** The properties that `read` has added, from `v8.serialize()` and in base64. JSON would silently change a Buffer. */
  readonly added?: string;
  /** For an unreadable Kafka record: its fields other than the value, encoded like `added`. */
  readonly delivery?: string;
}
