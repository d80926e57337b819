import type { Entry, EntryType } from '../app/ledger.ts';

type History = Record<EntryType, Entry[]>;

const cronKinds = ['tick', 'pulse'];

/** Compares the effects that happened with those that had to. */
export function effectProblems(ledger: readonly Entry[]): string[] {
  const histories = new Map<string, History>();
  for (const entry of [...ledger, ...cronKinds.flatMap(kind => expectedOccurrences(ledger, kind))]) {
    const label = `${entry.kind} ${entry.subject}`;
    if (!histories.has(label)) {
      histories.set(label, { expected: [], offered: [], cancelled: [], booked: [], observed: [] });
    }
    histories.get(label)![entry.type].push(entry);
  }

  return [...histories].flatMap(([label, history]) => {
    const [kind, subject] = label.split(' ') as [string, string];
    const problem = kind === 'reindex' || kind === 'render' ? mergedProblem(history) : singleProblem(kind, history);
    if (problem !== null) return [`${label} ${problem}`];

    const isEarly = kind === 'receipt' && bookedAt(history) < bookedAt(histories.get(`charge ${subject}`));
    return isEarly ? [`${label} ran before its parent`] : [];
  });
}

/** Every occurrence from a schedule's first to its last. */
function expectedOccurrences(ledger: readonly Entry[], kind: string): Entry[] {
  const numbers = ledger.filter(entry => entry.kind === kind).map(({ subject }) => Number(subject));
  const [first, last] = [Math.min(...numbers), Math.max(...numbers)];

  return Array.from({ length: last - first + 1 }, (_, n) => {
    return { seq: 0, type: 'expected', kind, subject: String(first + n), amount: 0, written: 0 };
  });
}

/** The changes of a `dedupe` key may share runs, but one run must see them all. */
function mergedProblem({ expected, booked }: History): string | null {
  if (booked.length > expected.length) return `is doubled: ${booked.length} runs for ${expected.length} changes`;

  return booked.some(({ amount }) => amount === expected.length) ? null : 'is lost: no run saw the last change';
}

function singleProblem(kind: string, { expected, offered, cancelled, booked }: History): string | null {
  if (booked.length === 0) return expected.length > cancelled.length ? 'is lost' : null;
  if (cancelled.length > 0) return 'happened although it was cancelled';
  if (expected.length + offered.length === 0) return 'happened although it was never committed';

  // A notice is booked outside a transaction, so each attempt may book it once. Its amount is the attempt's number.
  const allowed = kind === 'notice' ? new Set(booked.map(({ amount }) => amount)).size : 1;
  if (booked.length > allowed) {
    return `is doubled: booked ${booked.length} times in ${booked.at(-1)!.written - booked[0]!.written} s`;
  }

  const isCorrect = kind === 'notice' || expected.every(({ amount }) => amount === booked[0]!.amount);
  return isCorrect ? null : 'has the wrong amount';
}

function bookedAt(history?: History): number {
  return history?.booked[0]?.seq ?? Infinity;
}
