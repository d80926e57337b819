import { asDate } from '../../core/input/instant.ts';
import { entryOf, type AuditNote } from '../../core/rules/audit-note.ts';
import type { AuditAnswer, AuditEntry, AuditFilter, DoneBy } from '../../core/contracts/audit-queries.ts';
import { compareTexts } from '../../core/basics/text.ts';
import { dateOf, type Micros } from '../../core/basics/clock.ts';
import { Table, type Journal } from './table.ts';

/** The audit trail of operator actions. */
export class AuditLog {
  readonly #entries: Table<AuditEntry>;
  #last: Micros = 0;

  constructor(journal: Journal) {
    this.#entries = new Table(journal);
  }

  /** Adds an entry. Call it in the same `atomically()` as the change. @returns its ID, or null if there is no actor */
  note({ actor, callId }: DoneBy, note: AuditNote, now: Micros): string | null {
    if (!actor) {
      return null;
    }

    this.#last = Math.max(now, this.#last + 1);
    // A JSON round trip drops the same values as a database would.
    const details = Object.freeze(JSON.parse(JSON.stringify(note.details)) as AuditNote['details']);
    const entry = entryOf(actor, callId ?? null, { ...note, details }, this.#last);
    this.#entries.put(entry.id, entry);

    return entry.id;
  }

  read(filter: AuditFilter, { after, limit }: { readonly after: string | null; readonly limit: number }): AuditAnswer {
    const found = this.#entries
      .all()
      .filter(entry => matches(entry, filter) && (after === null || entry.id < after))
      .sort((a, b) => compareTexts(b.id, a.id));

    return {
      entries: found.slice(0, limit),
      next: found.length > limit ? found[limit - 1]!.id : null,
      searchedTo: null,
    };
  }

  /** Deletes up to `limit` entries older than `before`, oldest first. @returns how many were deleted */
  prune(before: Micros, limit: number): number {
    const old = this.#entries
      .all()
      .filter(({ at }) => at < dateOf(before))
      .slice(0, limit);
    old.forEach(({ id }) => this.#entries.delete(id));

    return old.length;
  }
}

function matches(entry: AuditEntry, { actors, actions, scope, targets, callId, from, before }: AuditFilter): boolean {
  return (
    (actors?.includes(entry.actor) ?? true) &&
    (actions?.includes(entry.action) ?? true) &&
    (scope === undefined || entry.scope === scope) &&
    (targets === undefined || (entry.target !== null && targets.includes(entry.target))) &&
    (callId === undefined || entry.callId === callId) &&
    (from === undefined || entry.at >= asDate(from)) &&
    (before === undefined || entry.at < asDate(before))
  );
}
