import path from 'node:path';
import { recordResults } from './results.mjs';

/** Records the results of `node --test` for `npm run check`. */
export default async function* (events) {
  const failures = [];
  const timings = [];
  let passed = 0;

  for await (const { type, data } of events) {
    if (type === 'test:pass' && !data.skip) passed++;
    if (type === 'test:summary' && data.file) {
      timings.push({ title: path.relative(process.cwd(), data.file), ms: data.duration_ms });
    }
    if (type === 'test:fail') {
      const title = `${path.relative(process.cwd(), data.file ?? '')}: ${data.name}`;
      failures.push({ title, message: data.details.error.message });
    }
  }

  recordResults(passed, failures, timings);
  yield '';
}
