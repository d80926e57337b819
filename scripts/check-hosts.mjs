// Installs the package with each supported method into copies of the applications in test/hosts, and runs them.
//   npm run check -- hosts [<part of a scenario's name>…]
// The whole check leaves out the scenarios with `isVariant`, whose subject another scenario or a suite covers too.
// A scenario with `isOnRequest` runs only if it is named.
import { exec, execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import pg from 'pg';
import { NatsServer } from '../test/brokers/support/nats-server.ts';
import { RabbitmqServer } from '../test/brokers/support/rabbitmq-server.ts';
import { recipePages } from '../test/project/docs/support/pages.ts';
import { KafkaPeer } from '../test/kafka/support/kafka-peer.ts';
import { KafkaCluster } from '../test/kafka/support/kafka-server.ts';
import { releasesWithPrograms } from '../test/released/releases.ts';
import { startMoto, withoutAws } from '../test/servers/moto-server.ts';
import { startPostgres } from '../test/support/postgres.ts';
import { recordResults } from '../test/support/results.mjs';
import { v8Flags } from '../test/support/v8-flags.ts';
import { inTemporaryFolder, pack, report, root, run } from './run.mjs';

/** The PATH without `node_modules/.bin`, whose programs an application doesn't have. */
const systemPath = process.env.PATH.split(path.delimiter)
  .filter(folder => !folder.includes('node_modules'))
  .join(path.delimiter);

const pnpm = 'npx --yes pnpm@12.30.1';

/** Scenarios that don't test the installation use pnpm, which creates npm's layout in a third of the CPU time. */
const addTarball = `${pnpm} add --ignore-scripts --config.node-linker=hoisted ../mikro-orm-jobs.tgz`;
const addTarballStrictly = `${addTarball} --strict-peer-dependencies`;
const typescript7 = 'typescript@7.1.2';

/** The libSQL driver, which needs no compiler, has no release 6.6.17. MikroORM 6 wants all its packages in one version. */
const withOlderLibsql = { MIKRO_ORM_ALLOW_VERSION_MISMATCH: '1' };

const startRabbitmq = () => startBroker(RabbitmqServer);
const startNats = () => startBroker(NatsServer);

const recipes = {
  application: 'recipes',
  install: `${addTarballStrictly} && node copy-samples.js ${recipePages.join(' ')}`,
  types: ['tsconfig.json'],
};

/**
 * Each scenario's commands run in its application's folder. `servers` maps an environment variable to the function that starts the
 * server whose URL it gets. Scenarios with the same function share the server.
 * The slowest scenarios come first.
 */
const scenarios = [
  {
    ...recipes,
    name: 'recipes for Nest microservices',
    isVariant: true, // test/nestjs and test/brokers cover what the recipes combine
    servers: { AMQP_URL: startRabbitmq, NATS_URL: startNats },
    runs: [
      'node --test --test-concurrency=2 --test-reporter=spec compiled/rabbitmq.test.js compiled/nats.test.js compiled/failed-listen.test.js',
    ],
    timeout: 1_200_000, // it handles 12,000 events, and waits a minute for the leases of a killed process
  },
  {
    ...recipes,
    name: 'recipe for SQS',
    isOnRequest: true, // the `servers` suite runs it
    servers: { SQS_URL: startMoto },
    runs: ['node --test --test-reporter=spec compiled/sqs.test.js'],
    env: withoutAws,
  },
  {
    name: 'git URL with pnpm',
    isVariant: true,
    application: 'mikro7',
    install: `${pnpm} add --prod --allow-build="mikro-orm-jobs@$GIT_URL" "$GIT_URL"`,
    runs: ['npm start'],
  },
  {
    name: 'git URL with npm',
    isVariant: true, // it installs the development dependencies and builds the package again
    application: 'mikro7',
    install: 'npm install --omit=dev "$GIT_URL"',
    runs: ['npm start'],
  },
  {
    name: 'tarball with MikroORM 7',
    application: 'mikro7',
    install: 'npm install ../mikro-orm-jobs.tgz',
    types: ['tsconfig.json'],
    runs: ['npm start', 'npm test', 'npm run vitest', 'npm run bundled'],
  },
  {
    name: 'tarball with MikroORM 6',
    application: 'mikro6',
    install: 'npm install ../mikro-orm-jobs.tgz',
    types: ['tsconfig.json', 'tsconfig.commonjs.json'],
    runs: ['npm start', 'npm test', 'npm run command-line', 'npm run kafka-missing'],
    env: withOlderLibsql,
  },
  {
    name: 'tarball with Kafka, from CommonJS',
    isOnRequest: true, // the `servers` suite runs it
    application: 'mikro6',
    install: `${addTarballStrictly} && ln -s "${root}/node_modules/@confluentinc" node_modules`,
    servers: { KAFKA_BROKERS: startKafkaWithOrders },
    runs: ['npm run kafka-round-trip'],
    env: withOlderLibsql,
  },
  {
    name: 'tarball with Next.js',
    isVariant: true, // the MikroORM 7 application is bundled too
    application: 'next',
    install: addTarballStrictly,
    runs: ['npm run build', 'npm test'],
    env: { NEXT_TELEMETRY_DISABLED: '1' },
  },
  ...[
    {
      name: 'tarball with Nest 11, MikroORM 6 and Jest',
      folder: '11',
      runs: ['npm start', 'npm test'],
      env: withOlderLibsql,
    },
    { name: 'tarball with Nest 11 and MikroORM 7', folder: '11-mikro7' },
    { name: 'tarball with Nest 12', folder: '12' },
  ].map(({ folder, ...scenario }) => ({
    isVariant: true, // the check runs the example with Nest
    application: 'nest',
    servers: { AMQP_URL: startRabbitmq },
    install: `cp ${folder}/* . && ${addTarballStrictly}`,
    types: ['tsconfig.json'],
    runs: ['npm start'],
    ...scenario,
  })),
  {
    name: 'tarball with TypeScript 7 and MikroORM 7',
    isOnRequest: true, // the `servers` suite runs it
    application: 'mikro7',
    install: `${addTarball} ${typescript7}`,
    types: ['tsconfig.json'],
    runs: ['node compiled/main.js'],
  },
  {
    name: 'tarball with TypeScript 7 and decorators',
    isOnRequest: true, // the `servers` suite runs it
    application: 'nest',
    servers: { AMQP_URL: startRabbitmq },
    install: `cp 12/* . && ${addTarball} ${typescript7}`,
    types: ['tsconfig.json'],
    runs: ['node compiled/check.js'],
  },
  ...[
    { refused: 'MikroORM 6.6.0', core: '6.6.0', driver: '6.6.0', isVariant: true },
    { refused: 'MikroORM 6.6.16', core: '6.6.16', driver: '6.6.16' },
    { refused: 'MikroORM 7.2.5', core: '7.2.5', driver: '7.2.5', isVariant: true },
    { refused: 'Kysely', core: '7.2.16', driver: '7.2.5', isVariant: true },
  ].map(({ refused, core, driver, isVariant }) => ({
    name: `tarball with an outdated ${refused}`,
    isVariant,
    application: 'outdated',
    install: `${addTarball} @mikro-orm/core@${core} @mikro-orm/postgresql@${driver}`,
    runs: [`node check.js ${refused}`],
  })),
  {
    name: 'tarball with an outdated NestJS',
    isVariant: true,
    application: 'outdated',
    install: `${addTarball} @mikro-orm/core@6.6.17 @mikro-orm/postgresql@6.6.17 @nestjs/common@10.4.9 @nestjs/core@10.4.9`,
    runs: ['node check.js NestJS'],
  },
  {
    name: 'example with Nest',
    application: '../../examples/nestjs-shop',
    install: 'npm install ../mikro-orm-jobs.tgz',
    runs: ['npm test'],
  },
  ...releasesWithPrograms.map(release => ({
    name: `tarball with programs for ${release}`,
    application: `released-${release}`,
    install: addTarballStrictly,
    // TypeScript 7 is seven times as fast as 6, which other scenarios cover.
    runs: [`node "${root}/node_modules/typescript-7/bin/tsc" -p .`, 'npm test'],
  })),
  {
    name: 'tarball with web servers',
    application: 'servers',
    install: addTarballStrictly,
    runs: ['npm start'],
  },
  {
    name: 'tarball with other drivers and agents',
    application: 'drivers',
    install: addTarball,
    runs: ['npm test'],
  },
  {
    name: 'monorepo with MikroORM 6 and 7',
    isVariant: true,
    application: '.',
    install: 'npm install --omit=dev --workspaces ../mikro-orm-jobs.tgz',
    runs: ['npm start --workspaces'],
    env: withOlderLibsql,
  },
  {
    name: 'clone beside the application',
    application: 'mikro7',
    install: 'npm install --omit=dev --install-links ../mikro-orm-jobs',
    runs: ['npm start'],
  },
];

const parts = process.argv.slice(2);
const isInWholeCheck = Boolean(process.env.TEST_IN_BACKGROUND);
const chosen = scenarios
  .filter(({ isVariant }) => !(isVariant && isInWholeCheck))
  .filter(({ name, isOnRequest }) => (parts.length === 0 ? !isOnRequest : parts.some(part => name.includes(part))));
if (chosen.length === 0) {
  throw new Error(`No scenario matches. Choose from: ${scenarios.map(({ name }) => name).join(', ')}`);
}

await inTemporaryFolder(async folder => {
  const { tarball } = pack(folder, { reusesBuild: isInWholeCheck });
  fs.renameSync(tarball, path.join(folder, 'mikro-orm-jobs.tgz'));
  fs.symlinkSync(root, path.join(folder, 'mikro-orm-jobs'));
  const needsRepository = chosen.some(({ install }) => install.includes('$GIT_URL'));
  const GIT_URL = needsRepository ? createRepository(path.join(folder, 'repository')) : undefined;
  const prepared = new Set();
  const servers = new Map();
  const problems = [];

  // Beside the suites, this process may get no CPU for minutes. So it runs no application until they have ended and stdin closes, and a
  // preparation that fails, as a stalled download does, is repeated then.
  if (isInWholeCheck) {
    await forEachScenario(2, scenario =>
      prepare(scenario, 3_600_000).then(
        () => prepared.add(scenario),
        () => console.log(`to be installed again: ${scenario.name}`),
      ),
    );
    await text(process.stdin);
  }

  const postgres = await startPostgres();
  await forEachScenario(3, async scenario => {
    const since = Date.now();
    const failures = await check(scenario).then(
      () => [],
      error => [{ title: `hosts: ${scenario.name}`, message: `${error.message}\n${error.stdout ?? ''}` }],
    );
    problems.push(...failures.map(({ title, message }) => `${title}: ${message}`));
    recordResults(1 - failures.length, failures, [{ title: scenario.name, ms: Date.now() - since }]);
    console.log(`${failures.length ? 'failed' : 'ok'}: ${scenario.name}, ${Math.round((Date.now() - since) / 1000)} s`);
  });
  for (const { value: server } of await Promise.allSettled(servers.values())) await server?.stop();
  await postgres.stop();
  report(`${chosen.length} install scenarios`, problems);

  async function prepare(scenario, timeout) {
    const { application, install, types = [] } = scenario;
    fs.rmSync(folderOf(scenario), { recursive: true, force: true });
    fs.cpSync(path.join(root, 'test/hosts', application), folderOf(scenario), { recursive: true });

    const typeChecks = types.map(
      project => `"${process.execPath}" ${v8Flags.join(' ')} "${root}/scripts/check-host-types.mjs" ${project}`,
    );
    for (const command of [install, ...typeChecks]) await shell(scenario, command, { timeout });
  }

  async function check(scenario) {
    if (!prepared.has(scenario)) await prepare(scenario, 600_000);

    const database = `host_${randomUUID().replaceAll('-', '')}`;
    const DATABASE_URL = Object.assign(new URL(postgres.url), { pathname: database }).href;
    await query(postgres.url, `create database ${database}`);
    const urls = { DATABASE_URL };
    try {
      for (const [variable, start] of Object.entries(scenario.servers ?? {})) {
        if (!servers.has(start)) servers.set(start, start());
        urls[variable] = (await servers.get(start)).url;
      }
      for (const command of scenario.runs) await shell(scenario, command, { urls, timeout: scenario.timeout });
    } finally {
      await query(postgres.url, `drop database ${database} with (force)`);
    }
    await promisify(execFile)('rm', ['-rf', folderOf(scenario)]); // much faster than `fs.rm`
  }

  function shell(scenario, command, { timeout = 600_000, urls }) {
    const env = { ...environment(), GIT_URL, DATABASE_URL: undefined, ...urls, ...scenario.env };
    return promisify(exec)(command, { cwd: folderOf(scenario), env, timeout, maxBuffer: 1 << 28 });
  }

  function folderOf({ name }) {
    return path.join(folder, name.replaceAll(' ', '-'));
  }
});

async function forEachScenario(atATime, handle) {
  const waiting = chosen.values();
  const work = async () => {
    for (const scenario of waiting) await handle(scenario);
  };

  await Promise.all(Array.from({ length: atATime }, work));
}

function startBroker(Server) {
  const programs = Server.find();
  if (programs === null) throw new Error(`${Server.name} found no installed server. See CONTRIBUTING.md.`);

  return Server.start(programs);
}

async function startKafkaWithOrders() {
  const cluster = await KafkaCluster.start();
  const peer = await KafkaPeer.connect(cluster.brokers);
  await peer.createTopic('orders').finally(() => peer.close());

  return { url: cluster.brokers.join(), stop: () => cluster.stop() };
}

/** Commits the working tree to a new bare repository, and returns its git URL. */
function createRepository(folder) {
  const author = ['-c', 'user.name=check', '-c', 'user.email=check@localhost'];
  const git = (...args) => run('git', ['--git-dir', folder, '--work-tree', root, ...author, ...args]);

  run('git', ['init', '--quiet', '--bare', folder]);
  git('add', '--all');
  git('commit', '--quiet', '--message', 'snapshot');

  return `git+file://${folder}#${git('rev-parse', 'HEAD').trim()}`;
}

/** The environment without the variables that npm and `npm run check` set. */
function environment() {
  const isOwn = ([name]) => !/^(npm_(?!config_)|NODE_OPTIONS$|MIKRO_ORM_|TEST_)/.test(name);
  const npmOptions = { npm_config_prefer_offline: 'true', npm_config_audit: 'false', npm_config_fund: 'false' };
  const PATH = path.dirname(process.execPath) + path.delimiter + systemPath;

  return { ...Object.fromEntries(Object.entries(process.env).filter(isOwn)), PATH, ...npmOptions };
}

async function query(connectionString, statement) {
  const client = new pg.Client({ connectionString });
  await client.connect();
  await client.query(statement);
  await client.end();
}
