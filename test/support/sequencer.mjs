import sequencer from '@jest/test-sequencer';

const Sequencer = sequencer.default ?? sequencer;

/** Short files that run for minutes. Without timings of an earlier run, Jest sorts by file size and would start them last. */
const slow = /\/test\/(conformance|faults\/matrix|project\/plans)\//;
/** Slow too, but on real timeouts, so they start after the files that saturate the CPU. */
const waiting = /\/test\/faults\/processes\/(leases|once|poison|relays)\./;

const rankOf = ({ path }) => (slow.test(path) ? 0 : waiting.test(path) ? 1 : 2);

export default class extends Sequencer {
  sort(tests) {
    return super.sort(tests).toSorted((a, b) => rankOf(a) - rankOf(b));
  }
}
