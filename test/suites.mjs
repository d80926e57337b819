// Which files each Jest suite runs, and on which databases. A file's folder and name decide, and the lists hold the exceptions.
// See README.md for the rules, and `filesAt` for the patterns.
import { containing, filesAt, testFiles, without } from './support/test-files.mjs';

/** These repeat all conformance tests in another configuration, for which the check has smaller tests. */
const repeats = filesAt('conformance/(comments|sqlite-file)');

const ofQuickOrRest = without(testFiles, repeats, filesAt('(kafka|large|mysql|servers)/'));

/** What waits more than it computes, or proves what rarely breaks. `npm test` has to end within minutes, so `rest` runs these. */
const slow = [
  ...ofQuickOrRest.filter(file => file.endsWith('.slow.test.ts')),
  ...filesAt(
    '(brokers|cli|dashboard|poolers)/',
    'faults/(hostile|outages|processes)/',
    'features/(combinations|job-batches)/',
    'project/(bench|examples|plans)/',
    'adapter/store/', // the conformance tests cover the stores in `npm test`
    // These have tests on PostgreSQL only.
    'adapter/(lost-connections|staging/notify-with-commit|tables/tenants|time-limited)',
    'entities/tenants',
    'features/steps/cancel-privileges',
    'unit-of-work/lost-connection',
  ),
];
const quick = without(ofQuickOrRest, slow);

/** Unless they are slow, `quick` runs these on SQLite, and `rest` on PostgreSQL. */
const split = filesAt(
  '(adapter|admin|executor|opentelemetry)/',
  'features/(dedupe|limits|recurring|steps)/',
  'conformance/mikro-orm',
);

/** The files of `split` that use no database, so that there is nothing to repeat. */
const withoutDatabase = filesAt(
  'adapter/notifications',
  'admin/(control|watch-timers)',
  'executor/(components|idle|maintenance|options|poll-waiter|stalled-run|stop-retries)',
  'features/steps/(definition|joins|races)',
);

/** The check runs these on one database: they prove the same rules on the other, and other files cover their SQL there. */
const onlyOn = {
  sqlite: filesAt(
    'cli/dead-letters',
    'dashboard/(cut-secrets|payloads)',
    'project/examples/(encryption|worker-threads)',
    'executor/(cancelling|lease|middleware|outcomes|retried-timeouts|run-until-idle|running|signals)',
    'opentelemetry/(messages|prometheus|spans)',
    'features/steps/(attempts|final-failures|once-changes|once-cut-short|refusals|replay|soft-deletes)',
    'features/steps/(entity-changes|entity-refusals|random-entities|random-workflows)',
    'testing/replay',
  ),
  postgresql: filesAt(
    'brokers/(dead-letters|replays|three-services)',
    'features/combinations/',
    'conformance/comments',
    'project/examples/(domain-events|outbox-handler|task-outbox)',
    'executor/(crash-isolation|problems)',
    'faults/hostile/thrown',
    'features/job-batches/kills',
    'faults/processes/(once|poison|recurring|relays|steps|traces|workflows|wrong-clocks)',
    'released/consumers',
    'unit-of-work/crash',
  ),
};

/** What runs on MikroORM at all. */
const ofMikroOrm = filesAt(
  '(adapter|admin|entities|executor|features|migrations|opentelemetry|relay|testing|unit-of-work)/',
  'faults/(hostile|outages|processes)/',
  'brokers/(dead-letters|replays)',
  'cli/(configuration|doctor|read-commands)',
  'conformance/mikro-orm',
  'memory/transactions',
  'project/examples/domain-events',
);

/** Where the majors differ: connections, transactions, the binding of values, entities and migrations. */
const ofMajor = [
  ...containing(ofMikroOrm, /\bmikroOrmMajor\b/),
  ...without(filesAt('adapter/[^/]+'), withoutDatabase),
  ...filesAt(
    'adapter/staging/(accepted-transactions|payload-text|refused-transactions|time-zones|with-the-transaction)',
    'adapter/store/(sqlite-file|statements|stored-rows|texts)',
    'adapter/tables/',
    'brokers/replays',
    'conformance/mikro-orm',
    'features/dedupe/rules',
    'entities/',
    'executor/transactional',
    'migrations/(host-created|other-tools)',
    'faults/outages/pool-backlog',
    'relay/outbox-store',
    'features/steps/(interrupted-steps|transactions)',
    'unit-of-work/consume',
  ),
];

/** Their subject lies above the driver, and the conformance tests cover their SQL, so `v6` runs them on SQLite only. */
const aboveTheDriver = filesAt(
  'adapter/(rolled-back-changes|transaction-boundary)',
  'brokers/replays',
  'features/dedupe/rules',
  'features/steps/(branch-tenants|deployments|entity-changes)',
);

/** By MikroORM's major. The two servers share a dialect, so most files run on one of them. */
const onMysql = {
  7: {
    mysql: filesAt(
      'mysql/',
      'brokers/held-keys',
      'adapter/(driver-scenario|nested-rollback|tenant-hooks|transaction-patterns)',
      'adapter/staging/(parallel-savepoints|stage-and-flush)',
      'conformance/mikro-orm',
      'admin/(inbox-privileges|paging|run-again|subjects|watch)',
      'dashboard/search',
      'features/dedupe/races',
      'executor/(expiry|logs)',
      'features/job-batches/failures',
      'features/limits/(concurrency|rate)',
      'migrations/(other-tools|upgrade)',
      'faults/outages/(given-up-handlers|server-sessions|short-jobs|silent-connections|tcp-keepalive)',
      'relay/faults',
      'released/data',
      'features/steps/(interrupted-steps|lost-checkpoints|on-cancel)',
      'unit-of-work/(batches|dead-letter-order|outbox|savepoints|subscribers)',
    ),
    mariadb: [
      ...containing(filesAt('mysql/'), /mariadb|'mysql'/i),
      ...filesAt(
        // Its session setup, snapshots, error codes, size limit and planner differ.
        'mysql/(aborted-transactions|admin-timeout|claims|concurrent-staging|connections|old-snapshots|session-settings)',
        'mysql/(messages|skip-scans)',
        'adapter/(comments|driver-scenario|joined-contexts|nested-transactions|query-log|store/queue-claims|tables/searched-schema)',
        'brokers/(held-keys|replays)',
        'cli/(dead-letters|doctor|read-commands)',
        'admin/(failure-causes|inbox|text-search)',
        'project/examples/lost-updates',
        'dashboard/message-search',
        'project/examples/domain-events',
        'features/limits/(ordered|turns)',
        'faults/outages/cancelled-statements',
        'faults/outages/(given-up-handlers|pool-backlog|rotated-password|server-sessions|silent-connections|tcp-keepalive)',
        'faults/processes/closing',
        'features/recurring/edits',
        'relay/(outbox-store(-busy-keys)?|resend-sent)',
        'released/data',
        'features/steps/(blocked-members|cancel-privileges|cancelled-members|commits|repeated-signals|store-contract)',
        'unit-of-work/(consume|prune|request-context)',
      ),
    ],
  },
  6: {
    mysql: filesAt(
      'mysql/aborted-transactions',
      'adapter/(driver-scenario|optimistic-locks)',
      'entities/values',
      'faults/outages/(given-up-handlers|silent-connections|tcp-keepalive)',
    ),
    // With MikroORM 6, MariaDB has a client package of its own.
    mariadb: filesAt(
      'mysql/(aborted-transactions|cli|connections)',
      'adapter/(comments|driver-scenario|optimistic-locks|transaction-patterns)',
      'conformance/mikro-orm',
      'entities/values',
      'faults/outages/(cancelled-statements|given-up-handlers|rotated-password|silent-connections|tcp-keepalive)',
      'brokers/held-keys',
      'unit-of-work/services',
    ),
  },
};

/** The check runs these on MySQL, and `mysql-v6` repeats them. */
const repeatedOnMysql = {
  mysql: filesAt('mysql/migration'),
  mariadb: filesAt(
    'adapter/(nested-rollback|staging/stage-and-flush|tenant-hooks)',
    'admin/(run-again|subjects|watch)',
    'dashboard/search',
    'executor/(expiry|logs)',
    'unit-of-work/(batches|subscribers)',
  ),
};

/** The `servers` suite runs the others. */
const kafka = without(filesAt('kafka/'), filesAt('kafka/(cluster|security|.*\\.slow)'));

/** These run in Jest's sandbox, with modules of their own. The others share MikroORM and `src`; see `test/support/runner.mjs`. */
export const isolated = filesAt(
  // These fake timers.
  'adapter/(stuck-savepoints|transaction-boundary)',
  'admin/watch-timers',
  'core/waiting',
  'dashboard/page-semaphore',
  'executor/(idle|lease-survival|stalled-run|stop-retries)',
  'mysql/bullmq-port',
  'features/steps/(attempts|failures|joins)',
  'transports/(dead-letters|delivery-limits|handovers|held-keys|held-messages|replays|retries|simulation)',
  'unit-of-work/bursts',
  // These test what happens when a module is loaded, or an entity is discovered, for the first time.
  '.*/loaded-in-request',
  'entities/',
  // These change what a process has once: prototypes, telemetry providers, loggers, signal listeners, or the jobs under suspicion.
  'adapter/patches',
  'brokers/(batches|nats|nats.samples|rabbitmq|routing)',
  'executor/(crash-isolation|hung-handlers|signals)',
  'kafka/features',
  '(nestjs|opentelemetry|project/plans)/',
);

export const everything = {
  testMatch: ['<rootDir>/test/**/*.test.ts'],
  testPathIgnorePatterns: ['/node_modules/', '<rootDir>/test/hosts/'],
};

/** `npm test` runs `mysql` once for each major. */
const major = process.env.MIKRO_ORM_MAJOR === '6' ? 6 : 7;
/** For suites whose files wait more than they compute. */
const maxWorkers = 3;
const allDrivers = 'sqlite,postgresql,mysql,mariadb';

/**
 * The values of `TEST_SUITE`. `files` has the files of each database, and `repeated` those that leave the memory store to another suite.
 * `drivers` is the default of `DRIVERS`, and `mikroOrm` names an installation in `test/compat`. The other fields are Jest options.
 */
export const suites = {
  quick: { files: { sqlite: quick, postgresql: without(quick, split) } },
  rest: {
    maxWorkers,
    files: {
      sqlite: without(slow, onlyOn.postgresql),
      postgresql: without([...slow, ...split], withoutDatabase, onlyOn.sqlite),
    },
    repeated: quick,
  },
  'both-databases': { maxWorkers, files: on('sqlite,postgresql', Object.values(onlyOn).flat()) },
  repeats: { files: on('sqlite,postgresql', repeats) },
  v6: {
    mikroOrm: '6',
    maxWorkers,
    files: { sqlite: ofMajor, postgresql: without(ofMajor, aboveTheDriver) },
    repeated: split,
  },
  'v6-all': { mikroOrm: '6', maxWorkers, files: on('sqlite,postgresql', ofMikroOrm) },
  mysql: {
    ...(major === 6 && { mikroOrm: '6' }),
    maxWorkers,
    drivers: 'mysql,mariadb',
    files: onMysql[major],
    repeated: split,
  },
  'mysql-v6': { mikroOrm: '6', maxWorkers, drivers: 'mysql,mariadb', files: repeatedOnMysql, repeated: split },
  // Jest fails a file that defines no test, so all databases are listed, and the titles select.
  'mysql-all': {
    drivers: allDrivers,
    testNamePattern: 'mysql|mariadb',
    testPathIgnorePatterns: [...everything.testPathIgnorePatterns, '<rootDir>/test/servers/'],
  },
  kafka: {
    maxWorkers: 4, // its files wait for Kafka's timeouts
    drivers: allDrivers,
    files: { ...on('sqlite,postgresql', kafka), ...on('mysql,mariadb', filesAt('kafka/databases')) },
  },
  'kafka-v6': { mikroOrm: '6', drivers: allDrivers, files: on(allDrivers, filesAt('kafka/databases')) },
  large: {
    drivers: allDrivers,
    files: on(allDrivers, filesAt('large/', 'project/plans/(dead-letters|key-order|messages|subjects)')),
  },
};

function on(drivers, files) {
  return Object.fromEntries(drivers.split(',').map(driver => [driver, files]));
}
