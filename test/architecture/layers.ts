/** What a layer is made of, and what its files may import besides each other. Types count as imports, too. */
export interface Layer {
  readonly name: string;
  /** A folder, or one file. */
  readonly path: string;
  /** Other layers: by name. `core` and `adapter` stand for all rooms in them. */
  readonly layers: readonly string[];
  /** Packages and modules of Node; `type` in front: its types only. */
  readonly packages: readonly string[];
}

/** What the ways to brokers have in common. */
const ofBrokers = [
  'transports/reply-of.ts',
  'transports/read-document.ts',
  'transports/missing-package-error.ts',
  'transports/lasting-connection.ts',
  'transports/source.ts',
  'transports/consumer.ts',
  'transports/broker.ts',
];

/**
 * The rooms of the house, from the ground up: each imports only from those above it in this list. A file's layer is the
 * one whose path fits best, so a room that isn't listed here, such as a new folder in `src/adapter`, has none.
 */
export const layers: readonly Layer[] = [
  // What a job is and what becomes of it: rules and contracts, without a database.
  room('core/basics', [], ['node:crypto', 'node:util']),
  room('core/loops', ['core/basics'], ['node:async_hooks', 'node:os', 'node:timers/promises']),
  room('core/messages', ['core/basics'], []),
  room('core/job', ['core/basics'], ['node:util', 'uuid']),
  room('core/contracts', ['core/basics', 'core/job', 'core/messages'], []),
  // Logic that the SQL and memory stores share with each other, the executor and `control`.
  room('core/stores', ['core/basics', 'core/job', 'core/contracts'], []),
  // The state machine: pure functions whose patches the stores apply.
  room('core/transitions', ['core/basics', 'core/job', 'core/contracts', 'core/stores'], []),
  room('core/recurring', ['core/basics', 'core/job', 'core/contracts'], ['croner', 'uuid']),
  room('core/monitoring', ['core/contracts'], []),
  room('core/events', ['core/basics', 'core/job', 'core/messages', 'core/contracts'], []),
  room('core/attempts', ['core/basics', 'core/job', 'core/contracts'], ['node:os']),
  // Where spans and metrics can be made, and what is done where nobody wants any.
  room(
    'core/telemetry',
    ['core/loops', 'core/messages', 'core/job', 'core/contracts', 'core/events', 'core/attempts'],
    [],
  ),

  // The calls of people.
  room('control', ['core'], ['node:timers/promises']),

  // MikroORM and SQL.
  room('entities', ['core'], ['@mikro-orm/core']),
  room('adapter/sql', ['core', 'entities'], ['@mikro-orm/core', 'uuid']),
  room('adapter/transactions', ['core'], ['@mikro-orm/core']),
  room(
    'adapter/connection',
    ['core', 'adapter/sql', 'adapter/transactions'],
    ['@mikro-orm/core', 'node:async_hooks', 'node:crypto', 'node:timers/promises'],
  ),
  room('adapter/notifications', ['core', 'adapter/sql', 'adapter/connection'], ['@mikro-orm/core', 'node:crypto']),
  room('adapter/store', ['core', 'adapter/sql', 'adapter/connection'], ['uuid', 'node:crypto']),
  room(
    'adapter/staging',
    ['core', 'control', 'adapter/sql', 'adapter/transactions', 'adapter/connection', 'adapter/store'],
    ['@mikro-orm/core'],
  ),
  room(
    'adapter/handlers',
    ['core', 'adapter/sql', 'adapter/transactions', 'adapter/connection', 'adapter/store'],
    ['@mikro-orm/core', 'node:async_hooks'],
  ),
  file('adapter/mikro-orm-adapter.ts', ['core', 'control', 'adapter'], ['type @mikro-orm/core']),

  // Never sees an EntityManager: it works on a store and on handlers.
  room('executor/claims', ['core'], []),
  room('executor/attempts', ['core'], []),
  room('executor/maintenance', ['core'], ['node:crypto', 'node:os']),
  room('executor', ['core', 'executor/claims', 'executor/attempts', 'executor/maintenance'], []),
  // Sends outgoing messages; works on a store, too.
  room('relay', ['core'], ['node:timers/promises']),
  room(
    'unit-of-work',
    ['core', 'entities', 'adapter/sql', 'adapter/transactions', 'adapter/connection', 'adapter/store'],
    ['@mikro-orm/core', 'node:crypto'],
  ),

  // Jobs without a database; memory-jobs.ts puts them together.
  room('memory/tables', ['core'], []),
  room('memory/moves', ['core', 'memory/tables'], ['uuid']),
  room('memory', ['core', 'memory/tables', 'memory/moves'], []),
  file('memory/memory-jobs.ts', ['core', 'control', 'executor', 'memory', 'memory/tables'], []),
  file('memory/index.ts', ['memory', 'memory/tables', 'memory/memory-jobs.ts'], []),

  // What others prove their stores and test their jobs with.
  room('conformance', ['core'], ['node:assert/strict', 'node:util']),
  room('testing', ['core', 'executor/attempts', 'executor/maintenance', 'executor'], ['node:crypto', 'node:os']),

  // Ways to other systems: each is a subpath of its own, which nothing imports.
  file('transports/reply-of.ts', ['core', 'unit-of-work'], ['type @mikro-orm/core']),
  file('transports/read-document.ts', ['core'], []),
  file('transports/missing-package-error.ts', ['core'], []),
  file('transports/lasting-connection.ts', [], []),
  file('transports/source.ts', ['core', 'transports/lasting-connection.ts'], []),
  room('transports/held', ['core', 'unit-of-work', 'transports/source.ts'], []),
  file(
    'transports/consumer.ts',
    ['core', 'unit-of-work', 'transports/reply-of.ts', 'transports/source.ts', 'transports/held'],
    ['type @mikro-orm/core', 'node:events'],
  ),
  file('transports/broker.ts', ['core', 'transports/reply-of.ts', 'transports/consumer.ts'], ['type @mikro-orm/core']),
  room('transports/rabbitmq', ['core', ...ofBrokers], ['type @mikro-orm/core', 'amqplib']),
  room(
    'transports/nats',
    ['core', ...ofBrokers],
    [
      'type @mikro-orm/core',
      '@nats-io/jetstream',
      '@nats-io/transport-node',
      'node:async_hooks',
      'node:diagnostics_channel',
      'type node:net',
    ],
  ),
  room('transports/bullmq', ['core'], ['type bullmq']),
  room('transports/webhook', ['core'], ['node:crypto']),

  // How the parts fit together, and what users get of them.
  file('jobs-options.ts', ['core', 'unit-of-work'], ['type @mikro-orm/core']),
  file(
    'jobs.ts',
    [
      'core',
      'control',
      'adapter/sql',
      'adapter/transactions',
      'adapter/mikro-orm-adapter.ts',
      'executor',
      'relay',
      'unit-of-work',
      'jobs-options.ts',
    ],
    ['type @mikro-orm/core'],
  ),
  file(
    'index.ts',
    ['core', 'control', 'entities', 'executor', 'relay', 'unit-of-work', 'jobs-options.ts', 'jobs.ts'],
    [],
  ),
  // Pages for operators: a user of the library like any other, so that whatever they show, scripts can read as well.
  room('dashboard', ['index.ts'], ['node:crypto', 'node:timers/promises', 'type node:http']),
  // A subpath of its own, for whoever has Nest.
  room(
    'nestjs',
    [
      'core',
      'control',
      'unit-of-work',
      'transports/reply-of.ts',
      'transports/consumer.ts',
      'jobs-options.ts',
      'jobs.ts',
    ],
    ['@mikro-orm/core', '@nestjs/common', '@nestjs/core'],
  ),
  room('nestjs/dashboard', ['dashboard', 'nestjs'], ['@nestjs/common', '@nestjs/core']),
  // Another user, who measures what the others do.
  room('opentelemetry', ['index.ts'], ['@mikro-orm/core', '@opentelemetry/api']),
  // The command line: a program of its own, which nothing imports.
  room(
    'cli',
    ['index.ts', 'dashboard'],
    [
      '@mikro-orm/core',
      'node:fs',
      'node:module',
      'node:os',
      'node:path',
      'node:crypto',
      'node:http',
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

function room(name: string, layers: readonly string[], packages: readonly string[]): Layer {
  return { name, path: `src/${name}/`, layers, packages };
}

function file(name: string, layers: readonly string[], packages: readonly string[]): Layer {
  return { name, path: `src/${name}`, layers, packages };
}
