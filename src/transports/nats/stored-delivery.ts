import type { JsMsg } from '@nats-io/jetstream';
import type { MsgHdrs } from '@nats-io/transport-node';

type StoredFields = ReturnType<typeof fieldsOf>;

export function fieldsOf({ subject, sid, seq, redelivered, info, time, timestamp, timestampNanos, headers }: JsMsg) {
  return { subject, sid, seq, redelivered, info, time, timestamp, timestampNanos, headers: headers && [...headers] };
}

/** Has what `read` and `key` may use, without the methods that answer the server. */
export function restoreDelivery(stored: object, data: Buffer, newHeaders: () => MsgHdrs): JsMsg {
  const { headers: entries, ...fields } = stored as StoredFields;
  const headers = entries && newHeaders();
  for (const [name, values] of entries ?? []) values.forEach(value => headers!.append(name, value));
  const string = () => new TextDecoder().decode(data);

  return { ...fields, headers, data, string, json: () => JSON.parse(string()) as unknown } as unknown as JsMsg;
}
