import type { BulkOptions } from './bulk-options.ts';
import type { AuditAction, DoneBy } from '../../core/contracts/audit-queries.ts';
import type { Store } from '../../core/contracts/store.ts';

/**
 * Returns who makes a bulk call (`actor`) and the id of the call's audit entry. It is called before each batch, and
 * writes that entry the first time.
 */
export type BulkActor = () => Promise<DoneBy>;

/**
 * Creates the `BulkActor` of one bulk call, such as `cancelAll()`.
 *
 * @param given the filter of the bulk call
 * @param options read only before the first batch, because the bulk call validates them after creating this
 */
export function bulkActor(
  store: Pick<Store, 'noteCall'>,
  action: AuditAction,
  given: object,
  options: BulkOptions,
): BulkActor {
  const { scope = null, ...filter } = given as { readonly scope?: string };
  let noted: Promise<string | null> | undefined;

  return async () => {
    const { actor, preview: _, onProgress: __, ...others } = options;
    if (actor === undefined) {
      return {};
    }
    noted ??= store.noteCall({ actor, action, scope, details: { filter, ...others } });

    return { actor, callId: (await noted) ?? undefined };
  };
}
