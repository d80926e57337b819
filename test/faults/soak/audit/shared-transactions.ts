import type { Entry } from '../app/ledger.ts';
import { memberOf } from '../app/shared-transactions.ts';

const orderedKinds = ['batched.ordered', 'batched.polled'];
const receivedKinds = ['replayed', 'batched.relayed', 'sequenced'];
/** Ten bursts. Of fewer, every batch may fail by chance. */
const enoughMembers = 120;

/** For each kind of work, how many transactions committed more than one member, and the largest of them. */
export function sharedTransactionCounts(ledger: readonly Entry[], hasBroker: boolean) {
  return ['batched.job', ...orderedKinds, ...(hasBroker ? ['batched.relayed'] : [])].map(kind => {
    const sizes = ledger.filter(each => each.type === 'observed' && each.kind === kind).map(({ amount }) => amount);
    const members = ledger.filter(each => each.type === 'booked' && each.kind === kind).length;

    return { kind, members, committed: sizes.length, largest: Math.max(0, ...sizes) };
  });
}

export function sharingProblems(counts: ReturnType<typeof sharedTransactionCounts>): string[] {
  return counts
    .filter(({ members, committed }) => members >= enoughMembers && committed === 0)
    .map(({ kind }) => `${kind} never shared a transaction`);
}

export function keyOrderProblems(ledger: readonly Entry[]): string[] {
  const kinds = [...orderedKinds, ...receivedKinds];
  const nextPositions = new Map<string, number>();

  return ledger
    .filter(({ type, kind }) => type === 'booked' && kinds.includes(kind))
    .flatMap(({ kind, subject }) => {
      const { key, position } = memberOf(subject);
      const next = nextPositions.get(`${kind} ${key}`) ?? 0;
      nextPositions.set(`${kind} ${key}`, position + 1);

      return position === next ? [] : [`${kind} ${subject} was booked when position ${next} was next`];
    });
}
