import path from 'node:path';
import { recordResults } from './results.mjs';

/** Records the results for `npm run check`, and there hides what passing files logged. Must precede the default reporter. */
export default class {
  onTestFileResult(_test, file) {
    if (process.env.TEST_RESULTS && !file.failureMessage) file.console = undefined;
  }

  onRunComplete(_contexts, { numPassedTests, numTotalTests, testResults }) {
    const failures = testResults.flatMap(failuresOf);
    if (numTotalTests === 0 && failures.length === 0) failures.push({ title: 'Jest', message: 'No test ran.' });

    const timings = testResults.map(file => ({ title: titleOf(file), ms: file.perfStats.runtime }));
    recordResults(numPassedTests, failures, timings);
  }
}

function titleOf({ displayName, testFilePath }) {
  return [displayName?.name ?? [], path.relative(process.cwd(), testFilePath)].flat().join(' ');
}

function failuresOf(result) {
  const { testExecError, failureMessage, testResults } = result;
  const file = titleOf(result);
  const ofTests = testResults
    .filter(({ status }) => status === 'failed')
    .map(({ fullName, failureMessages }) => ({ title: `${file}: ${fullName}`, message: failureMessages.join('\n') }));

  return testExecError
    ? [...ofTests, { title: file, message: testExecError.message || (failureMessage ?? '') }]
    : ofTests;
}
