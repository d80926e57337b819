/** So many waiting messages with 300 bytes of content, each a microsecond after the one before; `key` is SQL. */
export async function insertMessages(em, { prefix, count, key = 'null', name = 'bench' }) {
  const content = 'x'.repeat(300);

  await em.execute(
    `insert into durable_outbox_message (id, name, version, document, document_sha256, state, lease_epoch, send_count,
       failure_count, next_send_at, created_at, ordering_key)
     select id, '${name}', '1', document, encode(sha256(convert_to(document, 'UTF8')), 'hex'), 'pending', 0, 0, 0, at, at, key
     from (
       select ? || n as id, ?::bigint + n as at, ${key} as key,
              '{"id":"' || ? || n || '","name":"${name}","version":"1","content":"${content}"}' as document
       from generate_series(1, ?) as n
     ) as message`,
    [prefix, (Date.now() - 3_600_000) * 1000, prefix, count],
  );
}
