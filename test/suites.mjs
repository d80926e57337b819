// Which files each Jest suite runs, and on which databases. A file's folder and name decide, and the lists hold the exceptions.
// See README.md for the rules, and `filesAt` for the patterns.
import { containing, filesAt, testFiles, without } from './support/test-files.mjs';

/** These repeat all conformance tests in another configuration, for which the check has smaller tests. */
const repeats = filesAt('conformance/(comments|sqlite-file)');

/** The check leaves these out to stay within its time limit. Each comment says what it runs instead, or why they rarely fail. */
const extended = filesAt(
  // Fixed cells of the fault matrix, and the other files of these folders.
  'faults/matrix/sample',
  'faults/processes/(idle|many-recurring|notifications|once|poison|queues|recurring|relays|traces|wrong-clocks)',
  'faults/outages/(connection-budget|executor|server-sessions|short-jobs)',
  'faults/hostile/(steps|texts|thrown)',
  // Each broker's publisher and consumer, with dead letters, held keys and replicas.
  'brokers/(batches|chain|rabbitmq-publishing|routing|three-services|write)',
  // The store's other races, and the executor's other stops. These wait for locks and deadlines in real time.
  'adapter/(staging/submit-waits|store/waiting)',
  'executor/(signals|stop-budgets)',
  // The same features on small tables. These check what they cost on large ones.
  'project/plans/(batches|dependencies|generic-plans|held-snapshot|limit-admin|limit-keys|state-counts|steps)',
  'adapter/continuations/(large-graphs|plans)',
  'admin/paging',
  'cli/doctor-(index-bloat|vacuum)',
  'dashboard/large-messages',
  // The same rules with fixed inputs, and the random sequences of the store, limits, steps and their combinations.
  'core/schedule-clock-changes',
  'features/dedupe/random-races',
  'features/steps/random-workflows-cancelled',
  'unit-of-work/random-batches',
  // The `examples` step, the compilation of every sample, and the last release's application and data.
  'project/examples/(bulk-calls|cancelled-booking|documentation|lost-updates|outbox-handler|polling|ported-application|task-outbox)',
  'released/(cancel-jobs|samples|shared-steps)',
  'migrations/live-upgrade',
  // These start a process for each test, and their subject rarely changes.
  'cli/processes/commands',
  'minified',
  'nestjs/startup',
  'project/architecture/(downloads|jest-command)',
);

const ofQuickOrRest = without(testFiles, repeats, extended, filesAt('(kafka|large|mysql|servers)/'));

/** What waits more than it computes, or proves what rarely breaks. `npm test` has to end within minutes, so `rest` runs these. */
const slow = without(
  [
    ...ofQuickOrRest.filter(file => file.endsWith('.slow.test.ts')),
    ...filesAt(
      '(brokers|cli|dashboard|poolers)/',
      'faults/(hostile|outages|processes)/',
      'features/(combinations|job-batches)/',
      'project/(bench|examples|plans)/',
      'adapter/store/', // the conformance tests cover the stores in `npm test`
      '(nestjs|opentelemetry)/', // they are isolated, so each file loads every module again
      // These take the most CPU time.
      'adapter/joined-contexts',
      'admin/subjects',
      'features/steps/(cancelled-members|on-cancel|repeated-signals)',
      'relay/(due-floor|outbox-store-busy-keys)',
      'transports/(kafka-buffers|simulation)',
      'unit-of-work/dead-letter-order',
      // These have tests on PostgreSQL only.
      'adapter/(lost-connections|staging/notify-with-commit|tables/tenants|time-limited)',
      'adapter/shared-round-trips/',
      'entities/tenants',
      'features/steps/cancel-privileges',
      'unit-of-work/lost-connection',
    ),
  ],
  extended,
);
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
    'cli/(dead-letters|inbox-report)',
    'dashboard/(cut-secrets|incident|job|job-outcomes|limits|payloads|queues|signals|steps|tabs|typed-times)',
    'project/examples/(encryption|worker-threads)',
    'project/plans/(dead-letters|plans)',
    'admin/(health|overview|search|wait|watch)',
    'executor/(cancelling|lease|middleware|outcomes|retried-timeouts|run-until-idle|running)',
    'executor/(custom-stores|events|expiry|failure-jobs|failures|limit-keys|logs|progress|results|returned-work)',
    'executor/(shutdown-outcomes|starting|statistics|stopping|tracing|unfinished-work|unserved)',
    'opentelemetry/',
    'features/limits/(bulk-retry|hidden-jobs|monitoring|warnings)',
    'features/recurring/(ambiguous-input|declared|intervals|warnings)',
    'features/steps/(attempts|final-failures|once-changes|once-cut-short|refusals|replay|soft-deletes)',
    'features/steps/(entity-changes|entity-refusals|random-entities|random-workflows)',
    'features/steps/(control|deployments|failures|once-relations|once-unfinished|with-other-features|workflow-features)',
    'testing/(replay|rolled-back)',
    'unit-of-work/bursts',
  ),
  postgresql: filesAt(
    'adapter/(continuations/continuations|joined-contexts|store/races|transaction-boundary)',
    'adapter/shared-round-trips/',
    'admin/subjects',
    'brokers/(dead-letters|held-keys|replays)',
    'features/combinations/',
    'conformance/(comments|random-sequences)',
    'dashboard/(message-search|search)',
    'project/examples/domain-events',
    'project/plans/(key-order|lanes)',
    'executor/(crash-isolation|hung-handlers|problems)',
    'features/job-batches/(failures|kills|member-conflicts)',
    'features/limits/random-sequences',
    'features/steps/(cancelled-members|on-cancel|repeated-signals)',
    'faults/processes/(leases|limits|releases|steps|steps-races|workflows)',
    'migrations/upgrade',
    'relay/faults',
    'released/(consumers|replay-sources)',
    'unit-of-work/crash',
  ),
};

/** What runs on MikroORM at all. */
const ofMikroOrm = filesAt(
  'adapter/(?!shared-round-trips/).+', // MikroORM 6 shares none
  '(admin|entities|executor|features|migrations|opentelemetry|relay|testing|unit-of-work)/',
  'faults/(hostile|outages|processes)/',
  'brokers/(dead-letters|replays)',
  'cli/(configuration|doctor|read-commands)',
  'conformance/mikro-orm',
  'memory/transactions',
  'project/examples/domain-events',
);

/** Where the majors differ: connections, transactions, the binding of values, entities and migrations. */
const ofMajor = [
  ...without(
    containing(ofMikroOrm, /\bmikroOrmMajor\b/),
    // These are slow, and few of their tests depend on the major.
    filesAt(
      'adapter/staging/(concurrent-rollbacks|submit-waits)',
      'brokers/replays',
      'executor/(hung-handlers|returned-work)',
      'faults/outages/(cancelled-statements|rotated-password|silent-connections|tcp-keepalive)',
      'faults/processes/(closing|listener)',
      'features/job-batches/(member-conflicts|tenants)',
      'features/steps/once-changes',
      'migrations/shipped',
      'testing/rolled-back',
    ),
  ),
  ...without(filesAt('adapter/[^/]+'), withoutDatabase),
  ...filesAt(
    'adapter/staging/(accepted-transactions|payload-text|refused-transactions|time-zones|with-the-transaction)',
    'adapter/store/(sqlite-file|statements|stored-rows|texts)',
    'adapter/tables/',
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
  'features/dedupe/rules',
  'features/steps/(branch-tenants|deployments|entity-changes)',
);

/** `v6` also runs these on SQLite, whose driver, values and schema differ by major. It runs the others on PostgreSQL only. */
const ofSqliteDriver = filesAt(
  'adapter/(driver-scenario|drivers|nested-rollback|patches|sqlite-write-lock|transaction-patterns)',
  'adapter/staging/(accepted-transactions|payload-text|refused-transactions|time-zones|with-the-transaction)',
  'adapter/store/(sqlite-file|stored-rows|texts)',
  'entities/',
  'executor/transactional',
  'faults/outages/full-disk',
  'migrations/host-created',
  'relay/outbox-store',
);

/** By MikroORM's major. The two servers share a dialect, so most files run on one of them, and `mysql-all` runs the rest. */
const onMysql = {
  7: {
    mysql: filesAt(
      'mysql/(?!bullmq-port|server-options|statement-sizes).+',
      'brokers/held-keys',
      'adapter/(driver-scenario|nested-rollback|tenant-hooks|transaction-patterns)',
      'adapter/staging/(parallel-savepoints|stage-and-flush)',
      'conformance/mikro-orm',
      'admin/(inbox-privileges|run-again)',
      'features/dedupe/races',
      'executor/logs',
      'features/job-batches/failures',
      'features/limits/(concurrency|rate)',
      'migrations/(other-tools|upgrade)',
      'faults/outages/(given-up-handlers|server-sessions|silent-connections)',
      'released/data',
      'features/steps/(interrupted-steps|lost-checkpoints)',
      'unit-of-work/(batches|dead-letter-order|outbox|savepoints)',
    ),
    mariadb: [
      ...without(
        containing(filesAt('mysql/'), /mariadb|'mysql'/i),
        filesAt('mysql/(bullmq-port|matrix|server-options|statement-sizes)'),
      ),
      ...filesAt(
        // Its session setup, snapshots, error codes, size limit and planner differ.
        'mysql/(aborted-transactions|admin-timeout|claims|concurrent-staging|connections|old-snapshots|session-settings)',
        'mysql/(messages|skip-scans)',
        'adapter/(comments|driver-scenario|nested-transactions|query-log|store/queue-claims|tables/searched-schema)',
        'cli/(dead-letters|doctor|read-commands)',
        'admin/(failure-causes|inbox|text-search)',
        'dashboard/message-search',
        'features/limits/(ordered|turns)',
        'faults/outages/(cancelled-statements|pool-backlog)',
        'faults/processes/releases',
        'features/recurring/edits',
        'relay/(outbox-store(-busy-keys)?|resend-sent)',
        'released/data',
        'features/steps/(blocked-members|cancel-privileges|commits|store-contract)',
        'unit-of-work/(consume|prune|request-context)',
      ),
    ],
  },
  6: {
    mysql: filesAt('mysql/aborted-transactions', 'adapter/driver-scenario', 'entities/values'),
    // With MikroORM 6, MariaDB has a client package of its own.
    mariadb: filesAt(
      'mysql/(aborted-transactions|cli|connections)',
      'adapter/(comments|driver-scenario|transaction-patterns)',
      'conformance/mikro-orm',
      'entities/values',
      'faults/outages/given-up-handlers',
      'brokers/held-keys',
      'unit-of-work/services',
    ),
  },
};

/** What `mysql-v6` adds to the check's runs with MikroORM 6. */
const repeatedOnMysql = {
  mysql: filesAt(
    'mysql/migration',
    'adapter/optimistic-locks',
    'faults/outages/(given-up-handlers|silent-connections|tcp-keepalive)',
  ),
  mariadb: filesAt(
    'adapter/(nested-rollback|optimistic-locks|staging/stage-and-flush|tenant-hooks)',
    'admin/(run-again|subjects|watch)',
    'dashboard/search',
    'executor/(expiry|logs)',
    'faults/outages/(cancelled-statements|rotated-password|silent-connections|tcp-keepalive)',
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
      postgresql: without([...slow, ...split], extended, withoutDatabase, onlyOn.sqlite),
    },
    repeated: quick,
  },
  'both-databases': { maxWorkers, files: on('sqlite,postgresql', Object.values(onlyOn).flat()) },
  extended: { maxWorkers, files: on('sqlite,postgresql', extended) },
  repeats: { files: on('sqlite,postgresql', repeats) },
  v6: {
    mikroOrm: '6',
    maxWorkers,
    files: { sqlite: [...aboveTheDriver, ...ofSqliteDriver], postgresql: without(ofMajor, aboveTheDriver) },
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
