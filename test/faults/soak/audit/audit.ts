import { readJournal, violationsIn } from '../../../support/start-journal.ts';
import type { Trail } from '../../../support/trail.entity.ts';
import { count, type Em, type Entry } from '../app/ledger.ts';
import { definitionCount, rulesOf } from '../app/shop.ts';
import type { Fleet } from '../fleet.ts';
import type { Sample } from '../monitor.ts';
import { effectProblems } from './effects.ts';
import { featureCounts } from './features.ts';
import { growthProblems, quartersOf } from './growth.ts';
import { leftovers } from './leftovers.ts';
import { lostUpdates, replayCounts, type Balance } from './replays.ts';
import { keyOrderProblems, sharedTransactionCounts, sharingProblems } from './shared-transactions.ts';
import { trailProblems } from './trails.ts';

export interface Run {
  readonly fleet: Fleet;
  readonly samples: readonly Sample[];
  readonly broker: string;
  /** Whether the run was long enough for sizes to level off, and for rare events to occur. */
  readonly isLong: boolean;
}

export async function audit(em: Em, { fleet, samples, broker, isLong }: Run) {
  const hasBroker = broker !== 'none';
  const ledger = await em.execute<Entry[]>('select * from ledger order by seq');
  const journal = await readJournal(sql => em.execute(sql));
  const storedCharges = await count(em, `durable_job where name = 'charge'`);
  const features = featureCounts({ ledger, journal, storedCharges, broker });
  const sharedTransactions = sharedTransactionCounts(ledger, hasBroker);
  const replays = replayCounts(ledger);
  const quarters = quartersOf(samples);
  const definitions = fleet.startedDefinitions.size;

  const problems = [
    ...fleet.problems,
    ...(await leftovers(em)),
    ...effectProblems(ledger),
    ...trailProblems(ledger, await em.execute<Trail[]>('select * from trail')),
    ...violationsIn(journal, id => rulesOf(id)),
    ...keyOrderProblems(ledger),
    ...sharingProblems(sharedTransactions),
    ...lostUpdates(ledger, await em.execute<Balance[]>('select * from balance')),
  ];
  if (hasBroker && replays.besideLiveTraffic === 0) problems.push('no replay ran while its key had a live message');
  if (isLong) {
    const { durable_inbox_message: _, ...withoutReceipts } = quarters;
    problems.push(...growthProblems(broker === 'kafka' ? withoutReceipts : quarters, fleet.counts.starts));
    problems.push(...Object.keys(features).flatMap(name => (features[name]! > 0 ? [] : [`never happened: ${name}`])));
    if (!fleet.events['batch_split: Error: a planned failure']) problems.push('no failing member split a batch');
    // Only the consumer stages `ship`.
    if (definitions < definitionCount - (hasBroker ? 0 : 1)) problems.push(`only ${definitions} definitions ran`);
  }

  return {
    effects: ledger.filter(({ type }) => type === 'booked').length,
    definitions,
    features,
    sharedTransactions,
    replays,
    quarters,
    problems,
  };
}
