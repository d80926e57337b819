import { violationsIn, type JournalEntry } from '../../../support/start-journal.ts';
import type { Entry, EntryType } from '../app/ledger.ts';
import { rulesOf, tenantLimit } from '../app/shop.ts';

export interface Evidence {
  readonly ledger: readonly Entry[];
  readonly journal: readonly JournalEntry[];
  readonly storedCharges: number;
  readonly broker: string;
}

/** How often each feature took effect. */
export function featureCounts({ ledger, journal, storedCharges, broker }: Evidence): Record<string, number> {
  const total = (type: EntryType, kind: string) =>
    ledger.filter(each => each.type === type && each.kind === kind).length;
  const startsBeyond = (lower: Partial<typeof tenantLimit>) =>
    violationsIn(journal, id => rulesOf(id, { ...tenantLimit, ...lower })).length;

  return {
    stage: total('booked', 'charge'),
    submit: total('booked', 'refund'),
    'handlers without a transaction': total('booked', 'notice'),
    retries: total('booked', 'flaky'),
    results: total('booked', 'invoice'),
    'dedupe while active': total('observed', 'duplicate'),
    'dedupe while waiting': total('expected', 'reindex') - total('booked', 'reindex'),
    'dedupe with replace': total('expected', 'render') - total('booked', 'render'),
    'concurrency limit reached': startsBeyond({ concurrency: tenantLimit.concurrency - 1 }),
    'rate limit reached': startsBeyond({ max: tenantLimit.max - 1 }),
    'ordered jobs': total('booked', 'post'),
    steps: total('booked', 'step'),
    workflows: total('booked', 'checkout'),
    'compensated sagas': total('booked', 'checkout.refunded'),
    signals: total('booked', 'signal'),
    'repeated signals': total('booked', 'usage'),
    batches: total('booked', 'pack'),
    'batched jobs': total('observed', 'batched.job'),
    'batched messages': total('observed', 'batched.polled'),
    dependencies: total('booked', 'receipt'),
    cron: total('booked', 'tick'),
    intervals: total('booked', 'pulse'),
    'onFailure after an error': total('observed', 'failed'),
    'onFailure after a crash': total('observed', 'interrupted'),
    onCancel: total('booked', 'subscription.close'),
    'cancel of a running workflow': total('observed', 'subscription.requested'),
    'cancel before a workflow began': total('cancelled', 'subscription.close'),
    resurrect: total('observed', 'resurrect'),
    keep: total('observed', 'keep'),
    cancel: total('cancelled', 'charge'),
    retention: total('expected', 'charge') - storedCharges,
    scopes: ledger.filter(({ type, kind }) => type === 'booked' && kind.startsWith('task.')).length,
    ...(broker !== 'none' && {
      'relay and consumer': total('booked', 'message'),
      'replayed dead letters': total('booked', 'replayed'),
    }),
    ...(broker === 'kafka' && { 'numbered messages': total('booked', 'sequenced') }),
  };
}
