import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { expect, jest, test } from '@jest/globals';
import { retryDownload } from '../../../scripts/retry-download.ts';

/** A registry with one package, whose first responses break off. It has its own process, because `retryDownload` blocks this one. */
const registryProgram = `
  let brokenResponses = Number(process.argv[1]);
  const body = JSON.stringify({ name: 'sample', 'dist-tags': { latest: '1.2.3' }, versions: { '1.2.3': { version: '1.2.3' } } });
  const server = require('node:http').createServer((request, response) => {
    response.writeHead(200, { 'content-type': 'application/json', 'content-length': body.length });
    if (brokenResponses-- > 0) response.write(body.slice(0, 10), () => response.destroy());
    else response.end(body);
  });
  server.listen(0, '127.0.0.1', () => process.stdout.write('http://127.0.0.1:' + server.address().port));
  process.stdin.resume().on('end', () => process.exit());`;

async function downloadVersion(brokenResponses: number) {
  const registry = spawn(process.execPath, ['-e', registryProgram, String(brokenResponses)]);
  const [url] = await once(registry.stdout, 'data');
  const cache = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-npm-'));
  const flags = [`--registry=${url}`, `--cache=${cache}`, '--noproxy=127.0.0.1', '--no-update-notifier'];
  const outcome: { attempts: number; version?: string; error?: string } = { attempts: 0 };

  try {
    retryDownload('a sample package', () => {
      outcome.attempts++;
      const args = ['view', 'sample', 'version', '--loglevel=error', ...flags];
      outcome.version = execFileSync('npm', args, { encoding: 'utf8', stdio: 'pipe' }).trim();
    });
  } catch (error) {
    outcome.error = String(error);
  } finally {
    registry.kill();
    fs.rmSync(cache, { recursive: true });
  }

  return outcome;
}

describe('retryDownload', () => {
  // In the log of a check, these expected errors would look like real ones.
  let warnings: string;
  beforeEach(() => {
    warnings = '';
    jest.spyOn(process.stderr, 'write').mockImplementation(text => Boolean((warnings += String(text))));
  });
  afterEach(() => jest.restoreAllMocks());

  test('repeats npm until a response arrives whole', async () => {
    expect(await downloadVersion(1)).toEqual({ attempts: 2, version: '1.2.3' });
    expect(warnings).toMatch(/ECONNRESET.*Installing a sample package again, attempt 2 of 3/s);
  });

  test("throws npm's error after three broken responses", async () => {
    expect(await downloadVersion(3)).toEqual({ attempts: 3, error: expect.stringContaining('ECONNRESET') });
  });

  test.each([
    { state: 'missing', program: path.join(import.meta.dirname, 'missing-program') },
    { state: 'killed', program: process.execPath },
  ])("doesn't repeat a program that is $state", ({ program }) => {
    let attempts = 0;
    const download = () => {
      attempts++;
      execFileSync(program, ['-e', 'process.kill(process.pid, "SIGINT")']);
    };

    expect(() => retryDownload('a sample package', download)).toThrow(program);
    expect(attempts).toBe(1);
  });
});

describe('check-binaries.mjs', () => {
  const thisPlatform = { os: [process.platform], cpu: [process.arch] };
  const packages = {
    'node_modules/tool': { optionalDependencies: { 'tool-gnu': '1', 'tool-musl': '1', 'tool-other': '1' } },
    'node_modules/tool-gnu': thisPlatform,
    'node_modules/tool-musl': thisPlatform,
    'node_modules/tool-other': { ...thisPlatform, os: ['other'] },
  };

  test.each([
    { installed: ['tool', 'tool-gnu'], status: 0 },
    { installed: ['tool'], status: 1 },
    { installed: [], status: 0 },
  ])('exits with $status if $installed is installed', ({ installed, status }) => {
    const cwd = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-npm-'));
    fs.writeFileSync(path.join(cwd, 'package-lock.json'), JSON.stringify({ packages }));
    for (const name of installed) fs.mkdirSync(path.join(cwd, 'node_modules', name), { recursive: true });

    const script = path.join(import.meta.dirname, '../../../scripts/check-binaries.mjs');
    const result = spawnSync(process.execPath, [script], { cwd, encoding: 'utf8' });
    fs.rmSync(cwd, { recursive: true });

    expect(result.status).toBe(status);
    expect(result.stderr.includes('node_modules/tool lacks its binary')).toBe(status === 1);
  });
});
