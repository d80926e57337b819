import { dateOf, microsOf, type Micros } from '../../core/basics/clock.ts';
import { firstIdAt } from '../../core/basics/timed-id.ts';
import type { AuditEntry, AuditFilter } from '../../core/contracts/audit-queries.ts';
import { scopeHash } from '../../core/job/option-checks.ts';
import { readStored } from '../../core/job/stored-fields.ts';
import { oneOf } from './conditions.ts';
import { sql, values, type Command, type Selected, type Statement } from './statement.ts';
import { columnsOf } from './table-rows.ts';
import type { Tables } from './tables.ts';

export function insertAudit(
  t: Tables,
  entries: ReadonlyArray<{ readonly entry: AuditEntry; readonly at: Micros }>,
): Statement {
  return sql`
    insert into ${t.audit} (${columnsOf('audit', ['id', 'at', 'actor', 'action', 'scope_hash', 'scope', 'target', 'answer', 'call_id', 'details'])})
    ${values(
      entries.map(({ entry: { id, actor, action, scope, target, answer, callId, details }, at }) => {
        const hash = scope === null ? null : scopeHash(scope);
        const stored = Object.keys(details).length === 0 ? null : JSON.stringify(details);
        return [id, at, actor, action, hash, scope, target, answer, callId, stored];
      }),
    )}
  `;
}

const entryColumns = columnsOf('audit', [
  'id', 'at', 'actor', 'action', 'scope', 'target', 'answer', 'call_id', 'details',
]); // prettier-ignore

/**
 * Lists audit entries, newest first, using the primary key or the index on `target` or `call_id`.
 *
 * @param to the oldest id to include; null for no bound
 */
export function listAudit(
  t: Tables,
  filter: AuditFilter,
  { after, to, limit }: { readonly after: string | null; readonly to: string | null; readonly limit: number },
) {
  return sql`
    select ${entryColumns}
    from ${t.audit}
    where ${range(filter, after)} ${to === null ? sql`` : sql`and id >= ${to}`} ${matching(filter)}
    order by id desc
    limit ${t.syntax.limit(limit)}
  `;
}

/** The `count`th entry after the cursor, newest first. As `to` of `listAudit`, it bounds an unindexed search. */
export function auditBound(t: Tables, filter: AuditFilter, after: string | null, count: number) {
  return sql`select ${columnsOf('audit', ['id', 'at'])} from ${t.audit} where ${range(filter, after)} order by id desc limit 1 offset ${t.syntax.limit(count - 1)}`;
}

export function pruneAudit(t: Tables, before: Micros, limit: number): Command {
  const chosen = sql`select id from ${t.audit} where id < ${firstIdAt(before)} order by id limit ${limit}`;

  return t.syntax.delete({ table: t.audit, key: ['id'], chosen });
}

export function toAuditEntry(row: Selected<typeof entryColumns>): AuditEntry {
  return Object.freeze({
    id: row.id,
    at: dateOf(Number(row.at)),
    actor: row.actor,
    action: row.action,
    scope: row.scope,
    target: row.target,
    answer: row.answer,
    callId: row.call_id,
    details: Object.freeze(readStored(row.details, details => details as AuditEntry['details']) ?? {}),
  });
}

/** Translates the time filter and the cursor into an id range: ids are time-ordered. */
function range({ from, before }: AuditFilter, after: string | null): Statement {
  const first = from === undefined ? '' : firstIdAt(microsOf(from));
  const behind = before === undefined ? afterAllIds : firstIdAt(microsOf(before));

  return sql`id >= ${first} and id < ${after !== null && after < behind ? after : behind}`;
}

/** Sorts after every id, because ids are hexadecimal. */
const afterAllIds = 'g';

function matching({ actors, actions, scope, targets, callId }: AuditFilter): Statement {
  return sql`
    ${scope === undefined ? sql`` : sql`and scope_hash = ${scopeHash(scope)}`}
    ${callId === undefined ? sql`` : sql`and call_id = ${callId}`}
    ${oneOf(sql`actor`, actors)} ${oneOf(sql`action`, actions)} ${oneOf(sql`target`, targets)}
  `;
}
