import { list, Raw, sql, type Statement } from '../statement.ts';
import type { Tables } from '../tables.ts';

/** Reads the fields that must match when a message is added again with the same id. `ids` must not be empty. */
export function readOutboxMessages({ outbox, syntax }: Tables, ids: readonly string[], lock = new Raw('')): Statement {
  return sql`
    select id, name, version, destination, document_sha256 as "documentSha256"
    from ${outbox} ${syntax.useIndex('primary')}
    where id in (${list(ids)}) ${lock}
  `;
}
