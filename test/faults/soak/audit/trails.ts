import type { Trail } from '../../../support/trail.entity.ts';
import type { Entry } from '../app/ledger.ts';

const order = 'open book page-1 page-2 close';
const trailsByKind: Record<string, Record<string, string>> = {
  checkout: { order, payment: 'charge receipt', stock: 'reserve' },
  'checkout.refunded': { order, payment: 'charge receipt refund', stock: '' },
};

/** Compares the entities of each workflow with those that an undisturbed run leaves. */
export function trailProblems(ledger: readonly Entry[], trails: readonly Trail[]): string[] {
  const entriesById = new Map(trails.map(({ id, entries }) => [id, entries]));

  return ledger
    .filter(({ type }) => type === 'expected')
    .flatMap(({ kind, subject }) =>
      Object.entries(trailsByKind[kind] ?? {}).flatMap(([row, expected]) => {
        const found = entriesById.get(`${subject}/${row}`) ?? '';
        return found === expected ? [] : [`${subject} has the ${row} [${found}] instead of [${expected}]`];
      }),
    );
}
