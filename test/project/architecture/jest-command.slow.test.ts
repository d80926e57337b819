import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';

const root = path.join(import.meta.dirname, '../../..');

test('Jest runs a named file as an editor calls it: without flags, in a subfolder and outside its suite', async () => {
  const command = [path.join(root, 'node_modules/jest/bin/jest.js'), '--json', './waiting.test.ts']; // a file that uses the sandbox
  const env = { PATH: process.env.PATH, TEST_SUITE: 'rest', DRIVERS: 'sqlite' };

  const { stdout } = await promisify(execFile)(process.execPath, command, { cwd: path.join(root, 'test/core'), env });

  expect(JSON.parse(stdout)).toMatchObject({ success: true, numPassedTestSuites: 1 });
});
