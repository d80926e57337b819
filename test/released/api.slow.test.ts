import { describe, expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import { interfaceNames } from './interface-names.ts';
import { missingTypes, newRequiredMembers } from './missing-types.ts';
import { programOf, undocumentedExports } from './program.ts';
import { entries, releases, root } from './releases.ts';

const here = (file: string) => path.join(import.meta.dirname, file);
const namesOf = (release: string) => read(here(`${release}/names.json`));

const pairs = releases.flatMap(release =>
  Object.keys(namesOf(release).exports).map(name => ({
    release,
    name,
    released: here(`${release}/types/${name}.d.mts`),
    today: path.join(root, entries[name]!),
  })),
);
const breaks = { released: here('breaks/released.ts'), today: here('breaks/today.ts') };
const entryFiles = Object.values(entries).map(entry => path.join(root, entry));
const program = programOf([...entryFiles, ...Object.values(breaks), ...pairs.map(({ released }) => released)]);
const [ofBreaks, ...problems] = missingTypes(program, [breaks, ...pairs], {
  madeByUs: ['JobDefinition', 'RunningJob', 'Fact', 'Admin', 'Control'],
  // `'limit_queue'` stands for `AuditAction`, and `'queue_late'` for the codes of `Problem`.
  mayGrow: [
    'EventName',
    'JobsEvent',
    'Ability',
    'WaitingReason',
    'WhyWaiting',
    'Problem',
    `'limit_queue'`,
    `'queue_late'`,
  ],
});

describe.each(releases)('after %s', release => {
  const offered = namesOf(release);
  const names = Object.keys(offered.exports);
  const manifest = read(path.join(root, 'package.json'));

  test.each(names)('%s has every type and name, and a program that uses them compiles', name => {
    expect(problems[pairs.findIndex(pair => pair.release === release && pair.name === name)]).toEqual([]);
  });

  test.each(names)('%s has every name at run time', async name => {
    const module: object = await import(path.join(root, entries[name]!));

    expect(missing(offered.exports[name], module)).toEqual([]);
  });

  test('the package has every subpath', () => {
    expect(missing(offered.subpaths, manifest.exports)).toEqual([]);
  });

  if (offered.commands !== undefined) {
    test('every CLI command and flag, and every dashboard page and action exists', () => {
      const { commands, dashboardPages, dashboardActions } = interfaceNames();

      for (const [command, flags] of Object.entries<string[]>(offered.commands)) {
        expect([command, commands[command]]).toEqual([command, expect.arrayContaining(flags)]);
      }
      expect(dashboardPages).toEqual(expect.arrayContaining(offered.dashboardPages));
      expect(dashboardActions).toEqual(expect.arrayContaining(offered.dashboardActions));
    });
  }

  test('every error code and every event is in use', () => {
    const sources = fs.readdirSync(path.join(root, 'src'), { recursive: true, encoding: 'utf8' });
    const files = sources.filter(file => file.endsWith('.ts')).map(file => path.join(root, 'src', file));
    const text = files.map(file => fs.readFileSync(file, 'utf8')).join('\n');
    const used = new Set([...text.matchAll(/'(\w+)'/g)].map(([, name]) => name));

    expect([...offered.errorCodes, ...offered.events].filter(name => !used.has(name))).toEqual([]);
  });
});

test('breaking API changes are detected', () => {
  expect(ofBreaks).toEqual([
    'Options.queues is gone',
    'State is no longer "failed"',
    'EventName is no longer "ended"',
    'new RefusedError().code is "NOT_ALLOWED", was "REFUSED"',
    'Tool.removedMember is gone',
    'Tool.removedArgument(actor) is gone',
    'Tool.removedResult().at is gone',
    'Tool.narrowedArgument(limit) is no longer null',
    'Tool.newArgument(name) is required',
    'Options.lease is required',
    'State may also be "dead"',
    'Tool.nullableResult() may also be null',
    'gone is gone',
    'onlyAType is only a type',
  ]);
});

test("no type has gained a required member since 1.2.0, which would break users' test doubles", () => {
  const added = pairs
    .filter(({ release }) => release.localeCompare('1.2.0', 'en', { numeric: true }) >= 0)
    .flatMap(pair => newRequiredMembers(program, pair));

  // `EventFields` maps event names to their fields, and no value has that type.
  expect(added.filter(member => !member.startsWith('EventFields.'))).toEqual([]);
  expect(newRequiredMembers(program, breaks)).toEqual(['Options.lease', 'Tool.more']);
});

test('every export has TSDoc', () => {
  expect(entryFiles.flatMap(file => undocumentedExports(program, file))).toEqual([]);
  expect(undocumentedExports(program, breaks.today)).toContain('Options');
});

function missing(offered: readonly string[], today: object): string[] {
  return offered.filter(name => !(name in today));
}

function read(file: string) {
  return JSON.parse(fs.readFileSync(file, 'utf8'));
}
