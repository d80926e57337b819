import { describe, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { layers } from './layers.ts';
import * as rules from './rules.ts';
import type { Manifest, Rule } from './rules.ts';
import { readTree } from './source-tree.ts';

const root = path.join(import.meta.dirname, '../../..');
const tree = readTree(root, ['src', 'migrations']);
const manifest = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8')) as Manifest;

test('the source files are found', () => {
  expect([...tree.keys()]).toEqual(expect.arrayContaining(['src/index.ts', 'src/jobs.ts', 'migrations/index.ts']));
  expect(tree.size).toBeGreaterThan(100);
});

type Files = Readonly<Record<string, string>>;
interface Case {
  readonly title: string;
  readonly rule: Rule;
  /** A source tree with violations and valid files, and the expected messages. */
  readonly broken: Files;
  readonly said: readonly string[];
}

const cases: readonly Case[] = [
  {
    title: 'every file belongs to a layer',
    rule: rules.everyFileHasALayer,
    broken: { 'src/core/job/a.ts': '', 'src/core/a.ts': '', 'src/helpers/a.ts': '', 'src/other.ts': '' },
    said: [
      'src/core/a.ts belongs to no layer',
      'src/helpers/a.ts belongs to no layer',
      'src/other.ts belongs to no layer',
    ],
  },
  {
    title: 'imports point one way, types too',
    rule: rules.importsPointOneWay,
    broken: {
      'src/core/job/a.ts': `import type { B } from '../../entities/b.ts';\nimport './c.ts';\nimport '../contracts/d.ts';`,
      'src/core/job/c.ts': '',
      'src/core/contracts/d.ts': `import { a } from '../job/a.ts';\nexport type { E } from '../../executor/e.ts';`,
      'src/entities/b.ts': `import '../core/job/a.ts';\nimport '../adapter/sql/shared/x.ts';`,
      'src/adapter/sql/shared/x.ts': `import '../../../core/job/a.ts';\nimport '../../../entities/b.ts';\nvoid import('../../../executor/e.ts');`,
      'src/executor/e.ts': `import '../core/job/a.ts';\ntype X = import('../adapter/sql/shared/x.ts').X;`,
      'src/unit-of-work/u.ts': `import '../core/job/a.ts';\nimport '../entities/b.ts';\nimport x = require('../executor/e.ts');`,
      'src/jobs.ts': `import './core/job/a.ts';\nimport './adapter/sql/shared/x.ts';\nimport './index.ts';`,
      'src/index.ts': `export { Jobs } from './jobs.ts';\nexport { x } from './adapter/sql/shared/x.ts';`,
      'src/adapter/store/y.ts': `import { Jobs } from '../../jobs.ts';\nimport '../staging/z.ts';`,
      'src/adapter/staging/z.ts': `import '../store/y.ts';`,
      'src/memory/m.ts': `import '../core/job/a.ts';\nimport '../executor/e.ts';\nimport './memory-jobs.ts';`,
      'src/memory/memory-jobs.ts': `import '../executor/e.ts';\nimport './m.ts';\nimport '../adapter/store/y.ts';`,
      'src/memory/index.ts': `export { m } from './m.ts';\nexport { n } from './memory-jobs.ts';`,
      'src/conformance/f.ts': `import '../core/job/a.ts';\nimport '../memory/m.ts';`,
      'migrations/m.ts': `import '../src/core/job/a.ts';\nimport '../src/jobs.ts';`,
    },
    said: [
      'src/core/job/a.ts imports ../../entities/b.ts: core/job may not import entities',
      'src/core/job/a.ts imports ../contracts/d.ts: core/job may not import core/contracts',
      'src/core/contracts/d.ts imports ../../executor/e.ts: core/contracts may not import executor',
      'src/entities/b.ts imports ../adapter/sql/shared/x.ts: entities may not import adapter/sql',
      'src/adapter/sql/shared/x.ts imports ../../../executor/e.ts: adapter/sql may not import executor',
      'src/executor/e.ts imports ../adapter/sql/shared/x.ts: executor may not import adapter/sql',
      'src/unit-of-work/u.ts imports ../executor/e.ts: unit-of-work may not import executor',
      'src/jobs.ts imports ./index.ts: jobs.ts may not import index.ts',
      'src/index.ts imports ./adapter/sql/shared/x.ts: index.ts may not import adapter/sql',
      'src/adapter/store/y.ts imports ../../jobs.ts: adapter/store may not import jobs.ts',
      'src/adapter/store/y.ts imports ../staging/z.ts: adapter/store may not import adapter/staging',
      'src/memory/m.ts imports ../executor/e.ts: memory may not import executor',
      'src/memory/m.ts imports ./memory-jobs.ts: memory may not import memory/memory-jobs.ts',
      'src/memory/memory-jobs.ts imports ../adapter/store/y.ts: memory/memory-jobs.ts may not import adapter/store',
      'src/conformance/f.ts imports ../memory/m.ts: conformance may not import memory',
      'migrations/m.ts imports ../src/jobs.ts: migrations may not import jobs.ts',
    ],
  },
  {
    title: 'files import each other in no cycle, not even types',
    rule: rules.importsFormNoCycle,
    broken: {
      'src/a.ts': `import './b.ts';\nimport './c.ts';\nimport './e.ts';`,
      'src/b.ts': `import type { C } from './c.ts';\nimport './e.ts';`,
      'src/c.ts': `export type { D } from './d.ts';`,
      'src/d.ts': `type B = import('./b.ts').B;`,
      'src/e.ts': `import 'node:os';`,
    },
    said: ['src/b.ts imports src/c.ts imports src/d.ts imports src/b.ts'],
  },
  {
    title: 'every import is of a source file',
    rule: rules.importsExist,
    broken: { 'src/core/a.ts': `import './b.ts';\nimport './c.ts';\nimport '../../test/d.ts';`, 'src/core/b.ts': '' },
    said: [
      'src/core/a.ts imports ./c.ts, which is no source file',
      'src/core/a.ts imports ../../test/d.ts, which is no source file',
    ],
  },
  {
    title: 'a layer imports the packages that are listed for it, and no others',
    rule: rules.packagesAreListed,
    broken: {
      'src/core/basics/a.ts': `import { hash } from 'node:crypto';\nimport type { EntityManager } from '@mikro-orm/core';`,
      'src/executor/e.ts': `void import('@mikro-orm/core');\nimport 'node:fs';`,
      'src/jobs.ts': `import type { EntityManager } from '@mikro-orm/core';\nimport { MikroORM } from '@mikro-orm/core';`,
      'src/index.ts': `export * from '@mikro-orm/core';`,
      'src/adapter/store/a.ts': `import { v4 } from 'uuid';\nimport { SqlEntityManager } from '@mikro-orm/sql';\nvoid import('pg');`,
    },
    said: [
      'src/core/basics/a.ts imports @mikro-orm/core: not a package of core/basics',
      'src/executor/e.ts imports @mikro-orm/core: not a package of executor',
      'src/executor/e.ts imports node:fs: not a package of executor',
      'src/jobs.ts imports @mikro-orm/core: not a package of jobs.ts',
      'src/index.ts imports @mikro-orm/core: not a package of index.ts',
      'src/adapter/store/a.ts imports @mikro-orm/sql: not a package of adapter/store',
      'src/adapter/store/a.ts imports pg: not a package of adapter/store',
    ],
  },
  {
    title: 'every imported package is a dependency or a peer dependency',
    rule: rules.packagesAreInstalledWithUs,
    broken: {
      'src/core/a.ts': `import 'node:os';\nimport { v7 } from 'uuid';\nimport { z } from 'zod';`,
      'src/adapter/a.ts': `import '@mikro-orm/core/file';\nimport '@mikro-orm/sqlite';`,
    },
    said: [
      `src/core/a.ts imports zod, which users don't have`,
      `src/adapter/a.ts imports @mikro-orm/sqlite, which users don't have`,
    ],
  },
  {
    title: 'time is an argument or a Clock',
    rule: rules.timeIsHandedIn,
    broken: {
      'src/core/basics/clock.ts': 'Date.now()',
      'src/core/a.ts': '// Date.now()\nnew Date(5);\nconst text = "Date.now()";\nconst now = Date.now();',
      'src/adapter/sql/b.ts': 'const f = Date.now;\nconst g = new Date;',
      'src/executor/c.ts': 'new Date();\nperformance.now();',
      'src/unit-of-work/d.ts': 'f({ at: new Date() });',
      'src/entities/e.ts': 'new Date()',
    },
    said: [
      'src/core/a.ts:4 reads the time: Date.now',
      'src/adapter/sql/b.ts:1 reads the time: Date.now',
      'src/adapter/sql/b.ts:2 reads the time: new Date',
      'src/executor/c.ts:1 reads the time: new Date()',
      'src/executor/c.ts:2 reads the time: performance.now',
      'src/unit-of-work/d.ts:1 reads the time: new Date()',
    ],
  },
  {
    title: 'randomness is an argument; only jobs.ts and memory-jobs.ts supply it',
    rule: rules.chanceIsHandedIn,
    broken: {
      'src/jobs.ts': 'const random = Math.random;',
      'src/memory/memory-jobs.ts': 'const random = Math.random;',
      'src/memory/a.ts': 'Math.random()',
      'src/core/a.ts': '/** such as `Math.random()` */\nMath.floor(5 * Math.random());',
      'migrations/m.ts': 'const random = Math.random;',
    },
    said: [
      'src/memory/a.ts:1 takes its own chances: Math.random',
      'src/core/a.ts:2 takes its own chances: Math.random',
      'migrations/m.ts:1 takes its own chances: Math.random',
    ],
  },
  {
    title: 'every export is named explicitly',
    rule: rules.nothingIsExportedUnnamed,
    broken: {
      'src/index.ts': `export * from './jobs.ts';\nexport { a } from './core/a.ts';\nexport * as b from './core/b.ts';`,
      'src/core/a.ts': `export const a = 1;\nexport type * from './b.ts';`,
    },
    said: [
      `src/index.ts:1 exports without names: export * from './jobs.ts';`,
      `src/index.ts:3 exports without names: export * as b from './core/b.ts';`,
      `src/core/a.ts:2 exports without names: export type * from './b.ts';`,
    ],
  },
  {
    title: 'the public index contains only re-exports',
    rule: rules.theIndexOnlyExports,
    broken: {
      'src/index.ts': `export { a } from './core/a.ts';\nimport './jobs.ts';\nexport const b = 1;\nexport { b };`,
      'src/entities/index.ts': 'export const jobEntities = [];',
    },
    said: [
      `src/index.ts:2 is more than an export: import './jobs.ts';`,
      'src/index.ts:3 is more than an export: export const b = 1;',
      'src/index.ts:4 is more than an export: export { b };',
    ],
  },
  {
    title: 'files are named in kebab case',
    rule: rules.filesAreNamedInKebabCase,
    broken: { 'src/core/a-b.ts': '', 'src/entities/a.entity.ts': '', 'src/core/aB.ts': '', 'src/core/a_b.ts': '' },
    said: ['src/core/aB.ts', 'src/core/a_b.ts'],
  },
  {
    title: 'the dashboard and the CLI import no masking function and no type of a stored value',
    rule: rules.operatorsReadOnlyWhatIsShown,
    broken: {
      'src/dashboard/a.ts': `import '../core/redaction/secrets.ts';\nimport '../core/redaction/json-text.ts';`,
      'src/cli/b.ts': `import type { JobKey, JobSnapshot as Job } from '../index.ts';`,
      'src/admin/c.ts': `import type { JobSnapshot } from '../index.ts';`,
    },
    said: ['src/dashboard/a.ts imports ../core/redaction/secrets.ts', 'src/cli/b.ts imports JobSnapshot'],
  },
  {
    title: 'a layer lists no package that it does not import',
    rule: rules.listedPackagesAreUsed,
    broken: {
      ...Object.fromEntries(tree),
      'src/core/recurring/schedule.ts': '',
      'src/jobs.ts': `import 'node:timers/promises';`,
    },
    said: ['src/core/recurring/ imports no croner', 'src/jobs.ts imports no @mikro-orm/core'],
  },
];

describe.each(cases)('$title', ({ rule, broken, said }) => {
  test('holds for the sources', () => {
    expect(rule(tree, manifest)).toEqual([]);
  });

  test('is reported when it is violated', () => {
    expect(rule(new Map(Object.entries(broken)), manifest)).toEqual(said);
  });
});

// npm may resolve an optional peer with a range to its newest release. That of `@mikro-orm/migrations` requires the
// newest MikroORM, which would fail the install beside an older one.
test('every optional peer dependency but @mikro-orm/migrations has a version range', () => {
  const optional = Object.keys(manifest.peerDependenciesMeta ?? {});

  expect(optional.filter(name => !manifest.peerDependencies?.[name]?.startsWith('^'))).toEqual([
    '@mikro-orm/migrations',
  ]);
});

test('a layer imports only layers that are listed above it, so none import each other', () => {
  const wrong = layers.flatMap(({ name, layers: others }, at) => {
    const above = layers.slice(0, at).flatMap(({ name }) => [name, name.split('/')[0]]);

    return others.filter(other => !above.includes(other)).map(other => `${name} imports ${other}`);
  });

  expect(wrong).toEqual([]);
});

// The CLI is exempt, because it opens and diagnoses each kind of server.
test('only the files that select a dialect ask which database is used', () => {
  const asking = [...tree].filter(([file, text]) => !file.startsWith('src/cli/') && text.includes('/database-of.ts'));

  expect(asking.map(([file]) => file).sort()).toEqual([
    'src/adapter/sql/sql-dialect-of.ts',
    'src/adapter/sql/syntax-of.ts',
    'src/entities/schema-dialect.ts',
  ]);
});

test.each([
  [
    'keeps state per transaction',
    /(Weak(Map|Set)|Attached)<\w*Transaction(Record)?\b/,
    'transactions/state/transaction-record.ts',
  ],
  [
    "replaces a transaction's commit() or rollback()",
    /(?<!nitOfWork|nitOfWork\.prototype)\.(commit|rollback) = /,
    'patches/transaction-commands.ts',
  ],
])('only one file %s', (_, pattern, expected) => {
  // `MemoryJobs` replaces `Jobs`, and may not import the adapter.
  // `MemoryJobs` and its inline mode wrap a connection's commit(), because they run without the adapter.
  const ofMemory = ['src/memory/orm-transactions.ts', 'src/testing/commit-points.ts'];
  const files = [...tree].filter(([file, text]) => !ofMemory.includes(file) && pattern.test(text));

  expect(files.map(([file]) => file)).toEqual([`src/adapter/${expected}`]);
});

test('every rule has a test case', () => {
  const known: unknown[] = cases.map(({ rule }) => rule);

  expect(Object.entries(rules).filter(([, rule]) => !known.includes(rule))).toEqual([]);
});
