/** A layer's files, and what they may import besides each other. Type imports count too. */
export interface Layer {
  readonly name: string;
  /** A folder, or one file. */
  readonly path: string;
  /** Other layers, by name. `core` and `adapter` include all of their sublayers. */
  readonly layers: readonly string[];
  /** Packages and Node modules. A `type` prefix allows type imports only. */
  readonly packages: readonly string[];
}

/** The imports that all broker transports share. */
const ofBrokers = [
  'transports/message-handler.ts',
  'transports/read-document.ts',
  'transports/write-message.ts',
  'transports/missing-package-error.ts',
  'transports/lazy-connection.ts',
  'transports/receiver-lease.ts',
  'transports/source.ts',
  'transports/consumer.ts',
  'transports/broker.ts',
];

const ofSteps = ['core', 'adapter/transactions', 'adapter/transactions/state', 'adapter/patches', 'adapter/handlers'];

/**
 * The layers, lowest first: each imports only from those above it in this list. A file belongs to the layer whose path
 * matches best, so an unlisted folder, such as a new one in `src/adapter`, has none.
 */
export const layers: readonly Layer[] = [
  // The job model and its transitions: rules and contracts, without a database.
  // Parsers for what people type, which the CLI and the dashboard share with the options.
  folder('core/input', [], []),
  // The internal methods and options of the admin API, which only the CLI and the dashboard call.
  folder('core/internal-api', [], []),
  folder('core/basics', ['core/input'], ['node:crypto', 'node:util']),
  folder(
    'core/loops',
    ['core/input', 'core/basics'],
    ['node:async_hooks', 'node:os', 'node:timers/promises', 'node:v8'],
  ),
  folder('core/job', ['core/input', 'core/internal-api', 'core/basics', 'core/loops'], ['node:util', 'uuid']),
  folder('core/messages', ['core/input', 'core/basics', 'core/job'], ['node:util', 'uuid']),
  // What counts as a secret. The dashboard and the CLI mask by it, and a consumer before it stores an error.
  folder('core/redaction', ['core/input', 'core/job'], []),
  folder('core/contracts', ['core/input', 'core/internal-api', 'core/basics', 'core/job', 'core/messages'], []),
  // Logic that the SQL and memory stores share with each other, the executor and `admin`.
  folder('core/rules', ['core/input', 'core/basics', 'core/job', 'core/contracts'], []),
  folder('core/attempts', ['core/input', 'core/basics', 'core/job', 'core/contracts'], ['node:os']),
  // The state machine: pure functions whose patches the stores apply.
  folder(
    'core/transitions',
    ['core/internal-api', 'core/basics', 'core/job', 'core/contracts', 'core/rules', 'core/attempts'],
    [],
  ),
  folder('core/recurring', ['core/input', 'core/basics', 'core/job', 'core/contracts'], ['croner', 'uuid']),
  folder('core/monitoring', ['core/contracts'], []),
  folder('core/events', ['core/basics', 'core/job', 'core/messages', 'core/contracts'], []),
  folder('core/workflows', ['core/basics', 'core/job', 'core/loops', 'core/contracts', 'core/events'], []),
  // Instrumentation hooks for spans and metrics, and their no-op defaults.
  folder(
    'core/telemetry',
    ['core/loops', 'core/messages', 'core/job', 'core/contracts', 'core/events', 'core/attempts'],
    [],
  ),

  // The admin API.
  folder('admin', ['core'], []),

  // MikroORM and SQL.
  folder('entities', ['core'], ['@mikro-orm/core']),
  // The shapes of the objects of MikroORM, its query builders and the database drivers.
  folder('adapter/drivers', [], ['type @mikro-orm/core']),
  folder('adapter/sql', ['core', 'entities', 'adapter/drivers'], ['@mikro-orm/core', 'uuid']),
  folder('adapter/transactions/state', ['core', 'adapter/drivers', 'adapter/sql'], ['@mikro-orm/core']),
  // The watch for silent connections, which knows no pool and no ORM.
  folder('adapter/silence', ['core', 'adapter/drivers'], []),
  folder(
    'adapter/patches',
    ['core', 'adapter/drivers', 'adapter/sql', 'adapter/transactions/state', 'adapter/silence'],
    ['@mikro-orm/core', 'node:net'],
  ),
  folder(
    'adapter/connection',
    ['core', 'adapter/drivers', 'adapter/sql', 'adapter/transactions/state', 'adapter/silence', 'adapter/patches'],
    ['@mikro-orm/core', 'node:async_hooks', 'node:crypto', 'node:timers/promises'],
  ),
  folder(
    'adapter/notifications',
    ['core', 'adapter/drivers', 'adapter/sql', 'adapter/patches', 'adapter/connection'],
    ['@mikro-orm/core', 'node:crypto'],
  ),
  folder('adapter/store', ['core', 'adapter/sql', 'adapter/connection'], ['uuid', 'node:crypto']),
  folder(
    'adapter/handlers',
    ['core', 'adapter/drivers', 'adapter/sql', 'adapter/transactions/state', 'adapter/patches', 'adapter/connection'],
    ['@mikro-orm/core', 'node:util'],
  ),
  // The life cycle of the ORM's transactions, and the boundary of the library's own.
  folder(
    'adapter/transactions',
    [
      'core',
      'adapter/drivers',
      'adapter/sql',
      'adapter/patches',
      'adapter/connection',
      'adapter/handlers',
      'adapter/transactions/state',
    ],
    ['@mikro-orm/core'],
  ),
  folder(
    'adapter/staging',
    [
      'core',
      'admin',
      'adapter/drivers',
      'adapter/sql',
      'adapter/transactions',
      'adapter/transactions/state',
      'adapter/patches',
      'adapter/connection',
      'adapter/store',
      'adapter/handlers',
    ],
    ['@mikro-orm/core'],
  ),
  folder('adapter/steps', ofSteps, ['@mikro-orm/core']),
  folder(
    'adapter/environments',
    [...ofSteps, 'adapter/sql', 'adapter/silence', 'adapter/connection', 'adapter/store', 'adapter/steps'],
    ['@mikro-orm/core'],
  ),
  file('adapter/mikro-orm-adapter.ts', ['core', 'admin', 'adapter'], ['type @mikro-orm/core']),

  // Never sees an EntityManager: it works on a store and on handlers.
  folder('executor/claims', ['core'], []),
  folder('executor/steps', ['core'], ['node:crypto']),
  folder('executor/attempts', ['core', 'executor/steps'], ['node:events', 'node:util']),
  folder('executor/maintenance', ['core'], ['node:crypto', 'node:os']),
  folder('executor', ['core', 'executor/claims', 'executor/attempts', 'executor/maintenance'], []),
  // Sends outgoing messages; it also works on a store.
  folder('relay', ['core'], ['node:timers/promises']),
  folder(
    'unit-of-work',
    [
      'core',
      'entities',
      'adapter/sql',
      'adapter/transactions',
      'adapter/transactions/state',
      'adapter/patches',
      'adapter/connection',
      'adapter/store',
      'adapter/handlers',
    ],
    ['@mikro-orm/core', 'node:crypto', 'node:v8'],
  ),

  // Jobs without a database, assembled by memory-jobs.ts.
  folder('memory/tables', ['core'], []),
  folder('memory/operations', ['core', 'memory/tables'], ['uuid']),
  folder('memory', ['core', 'memory/tables', 'memory/operations'], []),
  file('memory/memory-jobs.ts', ['core', 'admin', 'executor', 'memory', 'memory/tables'], []),
  file('memory/index.ts', ['memory', 'memory/tables', 'memory/memory-jobs.ts'], []),

  // The subpath that exports the store contract.
  folder('store', ['core', 'executor'], []),

  // Kits for testing custom stores and application jobs.
  folder('conformance', ['core'], ['node:assert/strict', 'node:util']),
  folder(
    'testing',
    ['core', 'admin', 'executor/attempts', 'executor/maintenance', 'executor'],
    ['node:crypto', 'node:os', 'node:timers'],
  ),

  // Transports: each is its own subpath, which nothing imports.
  file('transports/message-handler.ts', ['core', 'unit-of-work'], ['type @mikro-orm/core']),
  file('transports/read-document.ts', ['core'], ['node:buffer']),
  file('transports/write-message.ts', ['core', 'transports/read-document.ts'], ['node:util/types']),
  file('transports/missing-package-error.ts', ['core'], []),
  file('transports/lazy-connection.ts', [], []),
  file('transports/receiver-lease.ts', ['core', 'unit-of-work'], []),
  file(
    'transports/source.ts',
    ['core', 'unit-of-work', 'transports/lazy-connection.ts', 'transports/receiver-lease.ts'],
    [],
  ),
  file('transports/key-option.ts', [], []),
  file('transports/rivals.ts', ['core', 'unit-of-work', 'transports/source.ts'], ['node:util']),
  folder(
    'transports/held',
    ['core', 'unit-of-work', 'transports/source.ts', 'transports/rivals.ts', 'transports/key-option.ts'],
    ['node:buffer'],
  ),
  file(
    'transports/consumer.ts',
    [
      'core',
      'unit-of-work',
      'transports/message-handler.ts',
      'transports/read-document.ts',
      'transports/key-option.ts',
      'transports/receiver-lease.ts',
      'transports/source.ts',
      'transports/held',
    ],
    ['type @mikro-orm/core', 'node:events', 'node:util', 'node:util/types'],
  ),
  file(
    'transports/broker.ts',
    ['core', 'transports/message-handler.ts', 'transports/write-message.ts', 'transports/consumer.ts'],
    ['type @mikro-orm/core'],
  ),
  folder(
    'transports/rabbitmq',
    ['core', ...ofBrokers, 'transports/key-option.ts'],
    ['type @mikro-orm/core', 'amqplib', 'node:querystring'],
  ),
  folder(
    'transports/nats',
    ['core', ...ofBrokers],
    [
      'type @mikro-orm/core',
      '@nats-io/jetstream',
      '@nats-io/transport-node',
      'node:async_hooks',
      'node:diagnostics_channel',
      'node:querystring',
      'type node:net',
    ],
  ),
  folder(
    'transports/kafka',
    ['core', ...ofBrokers],
    [
      'type @mikro-orm/core',
      '@confluentinc/kafka-javascript',
      'node:buffer',
      'type node:events',
      'node:util',
      'node:util/types',
      'node:worker_threads',
    ],
  ),
  folder('transports/bullmq', ['core'], ['type bullmq']),
  folder('transports/webhook', ['core'], ['node:crypto', 'node:dns', 'node:http', 'node:https', 'node:net']),

  // The composition root and the public API.
  file('jobs-options.ts', ['core', 'unit-of-work'], ['type @mikro-orm/core']),
  file(
    'jobs-outbox.ts',
    ['core', 'admin', 'adapter/transactions/state', 'adapter/mikro-orm-adapter.ts'],
    ['type @mikro-orm/core'],
  ),
  file(
    'jobs.ts',
    [
      'core',
      'admin',
      'adapter/sql',
      'adapter/transactions/state',
      'adapter/mikro-orm-adapter.ts',
      'executor',
      'relay',
      'unit-of-work',
      'jobs-options.ts',
      'jobs-outbox.ts',
    ],
    ['type @mikro-orm/core'],
  ),
  file(
    'index.ts',
    ['core', 'admin', 'entities', 'executor', 'relay', 'unit-of-work', 'jobs-options.ts', 'jobs-outbox.ts', 'jobs.ts'],
    [],
  ),
  // The queries, redaction and replay rules that the dashboard and the CLI share.
  folder(
    'admin/operator',
    [
      'index.ts',
      'core/input',
      'core/internal-api',
      'core/basics',
      'core/job',
      'core/contracts',
      'core/redaction',
      'admin',
    ],
    ['node:timers/promises'],
  ),
  folder(
    'dashboard',
    ['index.ts', 'core/input', 'core/internal-api', 'core/loops', 'core/redaction', 'admin/operator'],
    ['node:crypto', 'type node:http'],
  ),
  // The dashboard's subpath, which is all that the CLI's `dashboard` command needs.
  file('dashboard/index.ts', ['core/redaction', 'admin/operator', 'dashboard'], []),
  // The NestJS integration, a separate subpath.
  folder(
    'nestjs',
    [
      'core',
      'admin',
      'executor',
      'unit-of-work',
      'transports/message-handler.ts',
      'transports/consumer.ts',
      'transports/missing-package-error.ts',
      'jobs-options.ts',
      'jobs.ts',
    ],
    ['@mikro-orm/core', '@nestjs/common', '@nestjs/core', 'node:util'],
  ),
  folder('nestjs/dashboard', ['dashboard', 'dashboard/index.ts', 'nestjs'], ['@nestjs/common', '@nestjs/core']),
  // The OpenTelemetry integration, another user of the public API.
  folder(
    'opentelemetry',
    ['index.ts', 'transports/missing-package-error.ts'],
    ['@mikro-orm/core', '@opentelemetry/api'],
  ),
  // The CLI: a separate program, which nothing imports.
  folder(
    'cli',
    [
      'index.ts',
      'core/input',
      'core/internal-api',
      'core/monitoring',
      'core/redaction',
      'admin/operator',
      'dashboard/index.ts',
      'entities',
      'adapter/drivers',
      'adapter/patches',
    ],
    [
      '@mikro-orm/core',
      'node:fs',
      'node:module',
      'node:os',
      'node:path',
      'node:crypto',
      'node:http',
      'node:net',
      'node:readline/promises',
      'node:timers/promises',
      'node:url',
      'node:util',
      'type node:tty',
      'pathToFileURL(file).href', // the host's configuration
    ],
  ),
  {
    name: 'migrations',
    path: 'migrations/',
    layers: ['core'],
    packages: ['type @mikro-orm/core', '@mikro-orm/migrations', 'node:timers/promises'],
  },
];

function folder(name: string, layers: readonly string[], packages: readonly string[]): Layer {
  return { name, path: `src/${name}/`, layers, packages };
}

function file(name: string, layers: readonly string[], packages: readonly string[]): Layer {
  return { name, path: `src/${name}`, layers, packages };
}
