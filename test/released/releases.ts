import fs from 'node:fs';
import path from 'node:path';

export const root = path.join(import.meta.dirname, '../..');

/** The versions that are kept here: each has a folder. */
export const releases = fs.readdirSync(import.meta.dirname).filter(name => /^\d/.test(name));

/** The package's entry points, by the name of their build output. */
export const entries: Readonly<Record<string, string>> = {
  index: 'src/index.ts',
  migrations: 'migrations/index.ts',
  memory: 'src/memory/index.ts',
  testing: 'src/testing/index.ts',
  conformance: 'src/conformance/index.ts',
  rabbitmq: 'src/transports/rabbitmq/index.ts',
  nats: 'src/transports/nats/index.ts',
  kafka: 'src/transports/kafka/index.ts',
  bullmq: 'src/transports/bullmq/index.ts',
  webhook: 'src/transports/webhook/index.ts',
  dashboard: 'src/dashboard/index.ts',
  nestjs: 'src/nestjs/index.ts',
  'nestjs-dashboard': 'src/nestjs/dashboard/index.ts',
  opentelemetry: 'src/opentelemetry/index.ts',
};
