// Runs the tests that need other servers or tools than the check's: `npm test -- --suite servers [<part of a run's name>…]`.
import { execFileSync, spawnSync } from 'node:child_process';
import path from 'node:path';
import { condaPrograms } from '../../scripts/conda-programs.ts';
import { debianUnstablePrograms } from './debian-unstable.ts';

interface Run {
  readonly driver: string;
  /** The command that takes `tests` as its arguments. @default npmTest */
  readonly command?: readonly string[];
  readonly tests: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Installs the server, and returns the folder with its programs. Without it, the run uses the check's server. */
  readonly install?: () => string;
}

const npmTest = ['npm', 'test', '--silent', '--'];
const checkHosts = ['npm', 'run', 'check', '--silent', '--', 'hosts'];

const ofStore = ['test/conformance/mikro-orm.test.ts', 'test/project/plans/plans.test.ts'];
const ofPostgresql = [
  ...ofStore,
  'test/migrations/(shipped.slow|host-created).test.ts',
  'test/cli/doctor-vacuum.test.ts',
];
const ofMysql = [...ofStore, 'test/mysql/migration.test.ts'];
const conda = (spec: string) => () => condaPrograms(spec.replace('=', '-'), spec);

const silentDatabase: Run = {
  driver: 'postgresql,mysql,mariadb',
  tests: ['test/servers/silent-database.test.ts', '--maxConcurrency=100'],
};
const droppedPackets: Run = {
  ...silentDatabase,
  // The test's routes and firewall rules end with these namespaces.
  command: ['unshare', '--net', '--mount', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...npmTest],
  env: { SILENCE: 'firewall' },
  // Nothing can be downloaded inside them.
  install() {
    execFileSync('node', ['-e', "import('./scripts/install-mikro-orm.mjs').then(it => it.installMikroOrm('6'))"]);
    return condaPrograms('mysql', 'mysql-server=8.4');
  },
};
const onV6 = (run: Run): Run => ({ ...run, tests: ['--suite', 'v6', ...run.tests] });

const runs: Record<string, Run> = {
  'postgresql-14': { driver: 'postgresql', tests: ofPostgresql, install: conda('postgresql=14') },
  'postgresql-18': { driver: 'postgresql', tests: ofPostgresql, install: conda('postgresql=18') },
  'mysql-8.0': {
    driver: 'mysql',
    tests: [...ofMysql, 'test/mysql/matrix.test.ts'],
    install: conda('mysql-server=8.0.28'),
  },
  'mysql-9': { driver: 'mysql', tests: ofMysql, install: conda('mysql-server=9') },
  'mariadb-installed': { driver: 'mariadb', tests: ofMysql },
  'mariadb-newest': { driver: 'mariadb', tests: ofMysql, install: debianUnstablePrograms },
  'nats-newest': { driver: 'sqlite,postgresql', tests: ['test/brokers/nats'], install: debianUnstablePrograms },
  'rabbitmq-newest': { driver: 'sqlite,postgresql', tests: ['test/brokers/rabbitmq'], install: debianUnstablePrograms },
  'rabbitmq-outdated': {
    driver: 'sqlite',
    tests: ['test/servers/outdated-rabbitmq.test.ts'],
    install: conda('rabbitmq-server=3.10.8'),
  },
  'rabbitmq-cluster': {
    driver: 'postgresql',
    tests: ['test/brokers/chain.test.ts'],
    env: { CHAIN_BROKER: 'RabbitMQ' },
  },
  'three-services': {
    driver: 'sqlite,postgresql,mysql,mariadb',
    tests: ['test/brokers/three-services.test.ts'],
    env: { SERVICES_BROKER: 'RabbitMQ' },
  },
  galera: { driver: 'sqlite', tests: ['test/servers/galera.test.ts'] },
  temporal: { driver: 'sqlite', tests: ['test/servers/temporal.test.ts'] },
  sqs: { driver: 'postgresql', command: checkHosts, tests: ['SQS'] },
  'kafka-cluster': { driver: 'postgresql', tests: ['test/kafka/cluster.test.ts'] },
  'kafka-security': { driver: 'sqlite,postgresql', tests: ['test/kafka/security.test.ts'] },
  'kafka-slow': { driver: 'sqlite,postgresql', tests: ['test/kafka/.*[.]slow[.]test[.]ts'] },
  'kafka-3.9': {
    driver: 'sqlite,postgresql',
    tests: ['--suite', 'kafka'],
    env: { KAFKA_VERSION: '3.9.1' },
  },
  'kafka-hosts': { driver: 'postgresql', command: checkHosts, tests: ['Kafka'] },
  'two-databases': { driver: 'postgresql', tests: ['test/servers/two-databases.test.ts'] },
  restore: { driver: 'postgresql', tests: ['test/servers/restore.test.ts'] },
  'silent-proxy-v7': silentDatabase,
  'silent-proxy-v6': onV6(silentDatabase),
  'silent-firewall-v7': droppedPackets,
  'silent-firewall-v6': onV6(droppedPackets),
  'typescript-7': { driver: 'postgresql', command: checkHosts, tests: ['TypeScript 7'] },
};

const filters = process.argv.slice(2);
const unknown = filters.find(filter => !Object.keys(runs).some(name => name.includes(filter)));
if (unknown !== undefined) {
  console.error(`No run matches ${JSON.stringify(unknown)}. Use ${Object.keys(runs).join(', ')}.`);
  process.exit(2);
}

const results = Object.entries(runs)
  .filter(([name]) => filters.length === 0 || filters.some(filter => name.includes(filter)))
  .map(([name, run]) => {
    console.log(`\n== ${name}`);
    const start = performance.now();
    return { name, passed: passes(run), seconds: Math.round((performance.now() - start) / 1000) };
  });

console.table(results);
process.exitCode = results.every(({ passed }) => passed) ? 0 : 1;

function passes({ driver, command = npmTest, tests, install, env: own }: Run): boolean {
  try {
    const env = {
      ...process.env,
      ...own,
      PATH: [install?.() ?? [], process.env.PATH].flat().join(path.delimiter),
      DRIVERS: driver,
      REQUIRE_SERVERS: '1',
      // These would select another server than the run's.
      TEST_PG_URL: undefined,
      TEST_MYSQL_URL: undefined,
      TEST_MARIADB_URL: undefined,
    };
    return spawnSync(command[0]!, [...command.slice(1), ...tests], { env, stdio: 'inherit' }).status === 0;
  } catch (error) {
    console.error('The server could not be installed.', error);
    return false;
  }
}
