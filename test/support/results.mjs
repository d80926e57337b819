// The file that TEST_RESULTS names collects results for the summary of `npm run check`: one JSON object per line.
import fs from 'node:fs';

/**
 * @param {Array<{ title: string, message: string }>} failures
 * @param {Array<{ title: string, ms: number }>} timings the duration of each file or scenario
 */
export function recordResults(passed, failures, timings = []) {
  if (process.env.TEST_RESULTS) {
    fs.appendFileSync(process.env.TEST_RESULTS, `${JSON.stringify({ passed, failures, timings })}\n`);
  }
}

export function readResults(file) {
  const lines = fs.existsSync(file) ? fs.readFileSync(file, 'utf8').split('\n') : [];

  return lines.filter(Boolean).map(line => JSON.parse(line));
}
