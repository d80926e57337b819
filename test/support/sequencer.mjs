import sequencer from '@jest/test-sequencer';

const Sequencer = sequencer.default ?? sequencer;

/** Short files that run for minutes. Without timings of an earlier run, Jest sorts by file size and would start them last. */
const slow = /\/test\/(conformance|matrix|plans)\//;

export default class extends Sequencer {
  sort(tests) {
    const sorted = super.sort(tests);

    return [...sorted.filter(({ path }) => slow.test(path)), ...sorted.filter(({ path }) => !slow.test(path))];
  }
}
