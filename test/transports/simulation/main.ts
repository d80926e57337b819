// Runs many seeds of the consumer's simulation, or prints the whole history of one.
//   npm test -- --suite simulation [--count 7000] [--from 0] [--seed <n>]
import { parseArgs } from 'node:util';
import { runSeed } from './scenario.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({ options: { count: text, from: text, seed: text } });
const isOne = values.seed !== undefined;
const from = Number(values.seed ?? values.from ?? 0);
const count = isOne ? 1 : Number(values.count ?? 7000);
if (!Number.isSafeInteger(from) || !Number.isSafeInteger(count) || from < 0 || count < 1) {
  console.error('`--seed` and `--from` must be whole numbers from 0, and `--count` from 1.');
  process.exit(2);
}

let failed = 0;
for (let done = 1; done <= count; done++) {
  await runSeed(from + done - 1, history => isOne && console.log(history.join('\n'))).catch((error: Error) => {
    failed++;
    console.log(`\n${error.message}`);
  });
  if (done % 1000 === 0) console.log(`${done} of ${count} seeds`);
}

console.log(`${count - failed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
