const hash = '0'.repeat(64);

/**
 * Processed receipts, and then stored dead letters of three consumers with four causes, on PostgreSQL. Every error has
 * its own id and a stack trace. The oldest `queued` of them wait for their replay.
 */
export async function fillWithDeadLetters(em, { receipts, letters, queued = 0, contentBytes = 500 }) {
  const now = Date.now() * 1000;
  const id = kind => `md5('${kind}' || n)::uuid::text`;
  const consumer = `(array['billing', 'shipping', 'mail'])[1 + n % 3]`;
  const cause = `(array['No tariff for order ', 'Timeout of request ', 'Unknown customer ', 'Invalid address in '])[1 + n % 4]`;
  const error = `'PermanentError: ' || ${cause} || ${id('order')} || repeat(E'\\n    at handler (/app/dist/billing.js:42:7)', 10)`;
  const row = '{"sku":"A-1","quantity":3,"price":19.99},';
  const content = `'{"token":"tok_' || n || '","rows":[' || repeat('${row}', ${Math.ceil(contentBytes / row.length)}) || '{}]}'`;
  const columns = 'message_id, consumer, name, version, content_hash, state, failure_count, last_error, received_at, finished_at';
  const at = `${now - letters * 1000} + n::bigint * 1000`;

  await em.execute(`
    insert into durable_inbox_message (${columns})
    select ${id('receipt')}, ${consumer}, 'order.paid', '1', '${hash}', 'processed', 0, null, ${now - 1e10} + n, ${now - 1e10} + n
    from generate_series(1, ${receipts}) as n`);
  await em.execute(`
    insert into durable_inbox_message (${columns})
    select ${id('letter')}, ${consumer}, 'order.paid', '1', '${hash}', 'dead_lettered', 1, ${error}, ${at}, ${at}
    from generate_series(1, ${letters}) as n`);
  await em.execute(`
    insert into durable_inbox_content (message_id, consumer, source, ordering_key, ordered, ordinal, state, due_at, document)
    select ${id('letter')}, ${consumer}, 'events/' || ${consumer}, 'order:' || n, true, n,
      case when n <= ${queued} then 'queued' else 'stored' end, case when n <= ${queued} then ${now} end,
      '{"key":"order:' || n || '","content":' || to_json(${content})::text || '}'
    from generate_series(1, ${letters}) as n`);
} // prettier-ignore
