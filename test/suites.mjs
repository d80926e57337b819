// Which tests run when, as options of jest. `npm test` is for every change, so it has to end within minutes;
// `npm test -- --suite rest` runs what it leaves out, and `npm run check` both.

/** What waits more than it computes, or proves what rarely breaks. */
const rest = [
  'test/adapter/continuations/continuations.test.ts',
  'test/adapter/continuations/large-graphs.test.ts',
  'test/adapter/continuations/plans.test.ts',
  'test/adapter/optimistic-locks.test.ts',
  'test/adapter/staging/concurrent-rollbacks.test.ts',
  'test/adapter/staging/crashes.test.ts',
  'test/adapter/staging/submit-waits.test.ts',
  'test/adapter/store/', // the conformance tests cover the stores in `npm test`
  'test/adapter/transaction-boundary.test.ts',
  'test/architecture/jest-command.test.ts',
  'test/bench/',
  'test/brokers/',
  'test/cli/',
  'test/combinations/',
  'test/conformance/comments.test.ts',
  'test/conformance/random-sequences.test.ts',
  'test/conformance/sqlite-file.test.ts',
  'test/control/overview.test.ts',
  'test/control/paging.test.ts',
  'test/control/wait.test.ts',
  'test/control/watch.test.ts',
  'test/core/schedule-clock-changes.test.ts',
  'test/dashboard/',
  'test/dedupe/old-snapshots.test.ts',
  'test/dedupe/races.test.ts',
  'test/dedupe/random-races.test.ts',
  'test/dedupe/sweep.test.ts',
  'test/docs/samples.test.ts',
  'test/entities/schema.test.ts',
  'test/examples/',
  'test/executor/crash-isolation.test.ts',
  'test/executor/emptied-tables.test.ts',
  'test/executor/expiry.test.ts',
  'test/executor/failures.test.ts',
  'test/executor/hung-handlers.test.ts',
  'test/executor/lease-survival.test.ts',
  'test/executor/lease.test.ts',
  'test/executor/limit-keys.test.ts',
  'test/executor/once.test.ts',
  'test/executor/problems.test.ts',
  'test/executor/signals.test.ts',
  'test/executor/stop-budgets.test.ts',
  'test/hostile/',
  'test/invalid-arguments.test.ts',
  'test/job-batches/',
  'test/limits/hidden-jobs.test.ts',
  'test/limits/random-sequences.test.ts',
  'test/matrix/sample.test.ts',
  'test/migrations/live-upgrade.test.ts',
  'test/migrations/shipped.test.ts',
  'test/migrations/upgrade.test.ts',
  'test/minified.test.ts',
  'test/nestjs/dashboard-authentication.test.ts',
  'test/nestjs/dead-letters.test.ts',
  'test/nestjs/progress.test.ts',
  'test/outages/',
  'test/plans/',
  'test/poolers/',
  'test/processes/', // kills processes, and waits for leases to end
  'test/recurring/declared.test.ts',
  'test/relay/faults.test.ts',
  'test/relay/stop.test.ts',
  'test/released/api.test.ts',
  'test/released/data.test.ts',
  'test/released/samples.test.ts',
  'test/released/stored-dead-letters.test.ts',
  'test/released/workflows.test.ts',
  'test/steps/control.test.ts',
  'test/steps/failures.test.ts',
  'test/steps/final-failures.test.ts',
  'test/steps/isolated/refusals.test.ts',
  'test/steps/lost-checkpoints.test.ts',
  'test/steps/random-entities.test.ts',
  'test/steps/random-handlers.test.ts',
  'test/steps/random-sequences.test.ts',
  'test/steps/random-workflows.test.ts',
  'test/steps/shared/entities.test.ts',
  'test/steps/soft-deletes.test.ts',
  'test/steps/store-contract.test.ts',
  'test/testing/replay.test.ts',
  'test/testing/rolled-back.test.ts',
  'test/unit-of-work/batches.test.ts',
  'test/unit-of-work/bursts.test.ts',
  'test/unit-of-work/crash.test.ts',
  'test/unit-of-work/loaded-in-request.test.ts',
  'test/unit-of-work/random-batches.test.ts',
  'test/unit-of-work/request-context.test.ts',
  'test/unit-of-work/services.test.ts',
  'test/unit-of-work/shared-statements.test.ts',
  'test/unit-of-work/subscribers.test.ts',
  // These have tests on one database only.
  'test/adapter/lost-connections.test.ts',
  'test/adapter/staging/notify-with-commit.test.ts',
  'test/adapter/tables/tenants.test.ts',
  'test/adapter/time-limited.test.ts',
  'test/entities/tenants.test.ts',
  'test/unit-of-work/lost-connection.test.ts',
];

/** `npm test` runs these on SQLite, and `npm test -- --suite rest` on PostgreSQL. */
const onOneDatabase = [
  'test/executor/',
  'test/opentelemetry/',
  'test/control/',
  'test/recurring/',
  'test/adapter/',
  'test/dedupe/',
  'test/limits/',
  'test/steps/',
  'test/conformance/mikro-orm.test.ts',
];

/** Slow files of `rest` that prove the same rules on each database, and whose SQL the conformance tests cover. */
const onPostgresql = [
  'test/brokers/dead-letters.',
  'test/brokers/three-services.',
  'test/conformance/comments.',
  'test/examples/domain-events.',
  'test/examples/task-outbox.',
  'test/executor/crash-isolation.',
  'test/executor/problems.',
  'test/hostile/thrown.',
  'test/job-batches/kills.',
  'test/processes/poison.',
  'test/processes/relays.',
  'test/processes/traces.',
];

/** The files in `onOneDatabase` that use no database, so that `rest` has nothing to repeat. */
const withoutDatabase = [
  'test/adapter/notifications.test.ts',
  'test/control/control.test.ts',
  'test/control/watch-timers.test.ts',
  'test/executor/(components|idle|maintenance|options|poll-waiter|stalled-run|stop-retries).test.ts',
  'test/steps/(definition|races).test.ts',
];

/** What runs on MikroORM at all: `npm test -- --suite v6-all`. */
const ofMikroOrm = [
  'test/adapter/',
  'test/brokers/{dead-letters,replays}.test.ts',
  'test/cli/configuration.test.ts',
  'test/cli/doctor.test.ts',
  'test/cli/read-commands.test.ts',
  'test/combinations/',
  'test/conformance/mikro-orm.test.ts',
  'test/control/',
  'test/dedupe/',
  'test/limits/',
  'test/entities/',
  'test/examples/domain-events.test.ts',
  'test/executor/',
  'test/hostile/',
  'test/job-batches/',
  'test/migrations/',
  'test/opentelemetry/',
  'test/outages/',
  'test/processes/',
  'test/recurring/',
  'test/relay/',
  'test/steps/',
  'test/testing/',
  'test/unit-of-work/',
];

/**
 * Where the majors differ: connections, transactions, the binding of values, entities and migrations. `npm test -- --suite v6` runs
 * these. A file that reads `mikroOrmMajor` belongs here.
 */
const ofMajor = [
  'test/adapter/!(notifications).test.ts',
  'test/adapter/staging/',
  'test/adapter/store/{deadlocks,limited-claims,partial-writes,refused-updates,sqlite-file}.test.ts',
  'test/adapter/store/{statements,step-deletion,stored-rows,texts}.test.ts',
  'test/adapter/tables/',
  'test/brokers/replays.test.ts',
  'test/cli/{configuration,doctor,read-commands}.test.ts',
  'test/conformance/mikro-orm.test.ts',
  'test/control/{bulk,inbox,reads,text-search}.test.ts',
  'test/control/inbox-privileges.test.ts',
  'test/control/run-again.test.ts',
  'test/control/subjects.test.ts',
  'test/control/watch.test.ts',
  'test/dedupe/{old-snapshots,rules,transactions}.test.ts',
  'test/entities/',
  'test/examples/domain-events.test.ts',
  'test/executor/{aborted-transactions,expiry,hung-handlers,logs,starting,transactional}.test.ts',
  'test/hostile/payloads.test.ts',
  'test/job-batches/{failures,tenants}.test.ts',
  'test/limits/{concurrency,stored-keys}.test.ts',
  'test/migrations/!(live-upgrade).test.ts',
  'test/outages/{connection-budget,crashed-server,executor,full-disk,one-connection,pool-backlog,rotated-password}.test.ts',
  'test/outages/tcp-keepalive.test.ts',
  'test/processes/{closing,listener,notifications,open-transactions,steps-connections,transactional}.test.ts',
  'test/recurring/in-transaction.test.ts',
  'test/relay/{outbox-store,sending}.test.ts',
  'test/steps/{control-in-transaction,random-entities,random-handlers,replay,store-contract,transactions}.test.ts',
  'test/steps/{on-cancel,repeated-signals}.test.ts',
  'test/steps/isolated/',
  'test/steps/shared/{entities,overwrites,parallel-warnings,rollbacks-and-pages}.test.ts',
  'test/steps/{branch-tenants,once-changes,random-workflows,soft-deletes}.test.ts',
  'test/testing/{drain,rolled-back}.test.ts',
  'test/unit-of-work/!(crash|random-batches).test.ts',
];

/** Their subject lies above the driver, and the conformance tests cover their SQL, so `v6` runs them on SQLite only. */
const aboveTheDriver = [
  'test/brokers/replays.',
  'test/adapter/rolled-back-changes.',
  'test/adapter/staging/invalid-submissions.',
  'test/adapter/staging/same-request.',
  'test/adapter/staging/similar-jobs.',
  'test/adapter/staging/staged-events.',
  'test/adapter/transaction-boundary.',
  'test/control/inbox.',
  'test/dedupe/rules.',
  'test/examples/domain-events.',
  'test/limits/concurrency.',
  'test/steps/branch-tenants.',
  'test/steps/isolated/refusals.',
  'test/steps/once-changes.',
  'test/steps/random-entities.',
  'test/steps/random-handlers.',
  'test/steps/random-workflows.',
  'test/steps/replay.',
  'test/steps/shared/entities.',
  'test/steps/shared/parallel-warnings.',
  'test/steps/soft-deletes.',
  'test/testing/drain.',
  'test/unit-of-work/failing-messages.',
  'test/unit-of-work/message-consumer.',
  'test/unit-of-work/message-handlers.',
];

/** The transaction, handler and step tests that `npm test -- --suite oldest` runs with MikroORM 6.6.0 and 7.0.0. */
const oldest = [
  'test/steps/isolated/',
  'test/adapter/optimistic-locks.test.ts',
  'test/adapter/{handler-context,nested-rollback,patches,transaction-boundary,transaction-patterns}.test.ts',
  'test/adapter/staging/{accepted-transactions,concurrent-rollbacks,parallel-savepoints,stage-and-flush}.test.ts',
  'test/adapter/staging/{notify-with-commit,staged-events,unhandled-rejections,with-the-transaction}.test.ts',
  'test/executor/{aborted-transactions,transactional}.test.ts',
  'test/steps/{branch-tenants,replay,transactions}.test.ts',
  'test/steps/shared/{entities,rollbacks-and-pages}.test.ts',
  'test/unit-of-work/{batches,request-context,savepoints,subscribers}.test.ts',
];

/** What `npm test -- --suite mysql` runs with each major of MikroORM, and on which server. */
const onMysql = {
  7: {
    mysql: [
      'test/conformance/mikro-orm.test.ts',
      'test/mysql/',
      'test/job-batches/failures.test.ts',
      'test/combinations/',
      'test/adapter/driver-scenario.test.ts',
      'test/adapter/staging/parallel-savepoints.test.ts',
      'test/adapter/staging/stage-and-flush.test.ts',
      'test/control/inbox-privileges.test.ts',
      'test/control/paging.test.ts',
      'test/control/watch.test.ts',
      'test/adapter/tenant-hooks.test.ts',
      'test/control/run-again.test.ts',
      'test/control/subjects.test.ts',
      'test/dashboard/search.test.ts',
      'test/dedupe/races.test.ts',
      'test/limits/concurrency.test.ts',
      'test/executor/expiry.test.ts',
      'test/executor/logs.test.ts',
      'test/limits/rate.test.ts',
      'test/migrations/optional-table.test.ts',
      'test/migrations/upgrade.test.ts',
      'test/outages/tcp-keepalive.test.ts',
      'test/relay/faults.test.ts',
      'test/released/data.test.ts',
      'test/steps/{lost-checkpoints,on-cancel,repeated-signals}.test.ts',
      'test/unit-of-work/batches.test.ts',
      'test/unit-of-work/outbox.test.ts',
      'test/unit-of-work/savepoints.test.ts',
      'test/unit-of-work/subscribers.test.ts',
      'test/adapter/nested-rollback.test.ts',
      'test/adapter/transaction-patterns.test.ts',
    ],
    mariadb: [
      'test/mysql/',
      'test/adapter/comments.test.ts',
      'test/adapter/driver-scenario.test.ts',
      'test/adapter/query-log.test.ts',
      'test/adapter/store/queue-claims.test.ts',
      'test/cli/dead-letters.test.ts',
      'test/cli/doctor.test.ts',
      'test/cli/read-commands.test.ts',
      'test/control/inbox.test.ts',
      'test/dashboard/message-search.test.ts',
      'test/brokers/replays.test.ts',
      'test/examples/domain-events.test.ts',
      'test/control/watch.test.ts',
      'test/limits/ordered.test.ts',
      'test/limits/turns.test.ts',
      'test/outages/pool-backlog.test.ts',
      'test/outages/rotated-password.test.ts',
      'test/outages/tcp-keepalive.test.ts',
      'test/processes/closing.test.ts',
      'test/relay/outbox-store.test.ts',
      'test/released/data.test.ts',
      'test/steps/{blocked-members,repeated-signals,store-contract}.test.ts',
      'test/steps/isolated/commits.test.ts',
      'test/unit-of-work/consume.test.ts',
      'test/unit-of-work/request-context.test.ts',
      'test/adapter/tables/searched-schema.test.ts',
    ],
  },
  6: {
    mysql: [
      'test/adapter/driver-scenario.test.ts',
      'test/adapter/optimistic-locks.test.ts',
      'test/mysql/aborted-transactions.test.ts',
      'test/mysql/migration.test.ts',
      'test/outages/tcp-keepalive.test.ts',
      'test/entities/values.test.ts',
    ],
    // With MikroORM 6, MariaDB has a client package of its own.
    mariadb: [
      'test/conformance/mikro-orm.test.ts',
      'test/mysql/aborted-transactions.test.ts',
      'test/adapter/comments.test.ts',
      'test/adapter/driver-scenario.test.ts',
      'test/adapter/optimistic-locks.test.ts',
      'test/adapter/staging/stage-and-flush.test.ts',
      'test/outages/rotated-password.test.ts',
      'test/outages/tcp-keepalive.test.ts',
      'test/control/run-again.test.ts',
      'test/control/subjects.test.ts',
      'test/dashboard/search.test.ts',
      'test/executor/expiry.test.ts',
      'test/executor/logs.test.ts',
      'test/mysql/cli.test.ts',
      'test/control/watch.test.ts',
      'test/adapter/tenant-hooks.test.ts',
      'test/mysql/connections.test.ts',
      'test/unit-of-work/batches.test.ts',
      'test/unit-of-work/services.test.ts',
      'test/unit-of-work/subscribers.test.ts',
      'test/adapter/nested-rollback.test.ts',
      'test/adapter/transaction-patterns.test.ts',
      'test/entities/values.test.ts',
    ],
  },
};

/** The one file of the `kafka` suite that also runs on MySQL and MariaDB, and with MikroORM 6. */
const kafkaOnAllDatabases = 'test/kafka/databases.test.ts';

/** The Kafka files that only the `servers` suite runs, as regular expressions. */
const kafkaInServers = ['test/kafka/(cluster|security|.*\\.slow)\\.test\\.ts'];

/** These run in Jest's sandbox, with modules of their own. The others share MikroORM and `src`; see `test/support/runner.mjs`. */
export const isolated = [
  // These fake timers.
  'test/adapter/transaction-boundary.',
  'test/control/watch-timers.',
  'test/core/waiting.',
  'test/dashboard/handle-request.',
  'test/executor/idle.',
  'test/executor/lease-survival.',
  'test/executor/stalled-run.',
  'test/executor/stop-retries.',
  'test/mysql/bullmq-port.',
  'test/steps/attempts.',
  'test/steps/failures.',
  'test/transports/held-messages.',
  'test/unit-of-work/bursts.',
  // These test what happens when a module is loaded, or an entity is discovered, for the first time.
  'test/adapter/tables/loaded-in-request.',
  'test/unit-of-work/loaded-in-request.',
  'test/entities/',
  // These change what a process has once: prototypes, telemetry providers, loggers, signal listeners, or the jobs under suspicion.
  'test/adapter/patches.',
  'test/brokers/batches.',
  'test/brokers/nats.',
  'test/brokers/rabbitmq.',
  'test/brokers/routing.',
  'test/executor/crash-isolation.',
  'test/executor/hung-handlers.',
  'test/executor/signals.',
  'test/kafka/features.',
  'test/nestjs/',
  'test/opentelemetry/',
  'test/plans/',
];

export const everything = {
  testMatch: ['<rootDir>/test/**/*.test.ts'],
  testPathIgnorePatterns: ['/node_modules/', '<rootDir>/test/hosts/'],
};

/** `npm test` runs `oldest`, `mysql` and `kafka` once for each major. */
const major = process.env.MIKRO_ORM_MAJOR === '6' ? 6 : 7;
/** For suites whose files wait more than they compute. */
const maxWorkers = 3;

/**
 * The values of `TEST_SUITE`. `files` has the Jest options that select files and their databases, `drivers` is the default of `DRIVERS`,
 * and `mikroOrm` names an installation in `test/compat`. The other fields are Jest options.
 */
export const suites = {
  quick: {
    files: {
      testPathIgnorePatterns: ignoring([...rest, 'test/kafka/', 'test/large/', 'test/mysql/', 'test/servers/']),
      testEnvironmentOptions: { databases: 'sqlite', of: onOneDatabase },
    },
  },
  rest: {
    maxWorkers,
    files: {
      testMatch: [...rest, ...onOneDatabase].map(matcherOf),
      testPathIgnorePatterns: ignoring(withoutDatabase),
      testEnvironmentOptions: {
        databases: 'postgresql',
        of: onOneDatabase,
        repeated: onOneDatabase,
        except: rest,
        also: onPostgresql,
      },
    },
  },
  v6: {
    mikroOrm: '6',
    maxWorkers,
    files: {
      testMatch: ofMajor.map(matcherOf),
      testEnvironmentOptions: { databases: 'sqlite', of: aboveTheDriver, repeated: onOneDatabase },
    },
  },
  'v6-all': {
    mikroOrm: '6',
    maxWorkers,
    files: {
      testMatch: ofMikroOrm.map(matcherOf),
      // It tests a cancel connection that only MikroORM 7 opens.
      testPathIgnorePatterns: ignoring(['test/outages/lost-cancel.test.ts']),
    },
  },
  oldest: {
    mikroOrm: major === 6 ? '6.6.0' : '7.0.0',
    files: {
      testMatch: oldest.map(matcherOf),
      testEnvironmentOptions: {
        databases: 'sqlite',
        of: ['test/adapter/handler-context', 'test/steps/shared/entities', 'test/steps/replay'],
        repeated: onOneDatabase,
      },
    },
  },
  mysql: {
    ...(major === 6 && { mikroOrm: '6', maxWorkers }),
    drivers: 'mysql,mariadb',
    files: {
      testMatch: Object.values(onMysql[major]).flat().map(matcherOf),
      testEnvironmentOptions: { servers: onMysql[major], repeated: onOneDatabase },
    },
  },
  kafka: {
    ...(major === 6 && { mikroOrm: '6' }),
    maxWorkers: 4, // its files wait for Kafka's timeouts
    drivers: 'sqlite,postgresql,mysql,mariadb',
    files: {
      testMatch: [matcherOf(major === 6 ? kafkaOnAllDatabases : 'test/kafka/')],
      testPathIgnorePatterns: ignoring(kafkaInServers),
      testEnvironmentOptions: {
        servers: {
          sqlite: ['test/kafka/'],
          postgresql: ['test/kafka/'],
          mysql: [kafkaOnAllDatabases],
          mariadb: [kafkaOnAllDatabases],
        },
      },
    },
  },
  large: {
    drivers: 'sqlite,postgresql,mysql,mariadb',
    files: { testMatch: ['test/large/', 'test/plans/{dead-letters,messages,subjects}.test.ts'].map(matcherOf) },
  },
  // Jest fails a file that defines no test, so all databases are listed, and the titles select.
  'mysql-all': { drivers: 'sqlite,postgresql,mysql,mariadb', testNamePattern: 'mysql|mariadb' },
};

function ignoring(places) {
  return [...everything.testPathIgnorePatterns, ...places.map(place => `<rootDir>/${place}`)];
}

function matcherOf(place) {
  return `<rootDir>/${place}${place.endsWith('/') ? '**/*.test.ts' : ''}`;
}
