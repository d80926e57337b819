import type { Fault } from '../contracts.ts';
import { lease } from '../harness/cell.ts';
import { check } from '../harness/invariants.ts';

const failureEvents = [
  'lease_lost',
  'attempt_lost',
  'message_not_handled',
  'replay_poll_failed',
  'relay_lease_expired',
  'relay_failed',
];

/** A consumer that keeps dead letters can't rule out a replay while its polls wait, and repeats its running callbacks. */
const repeatedCallback = /rolled back, with no failure counted: a full pool/;

export const faults: Fault[] = [
  {
    name: "the application's burst fills the pool",
    run: async cell => {
      await cell.addBacklog();
      const worker = await cell.spawnUntilWrite();
      worker.send({ type: 'burst', seconds: 3 * lease });
      worker.resume(cell.now);

      await cell.pass(4 * lease);
      const lost = cell.log.filter(({ event, text }) => failureEvents.includes(event) && !repeatedCallback.test(text));
      check(
        'Progress',
        lost.map(({ text }) => text),
      );
    },
  },
];
