import { trace } from '@opentelemetry/api';
import { PgInstrumentation } from '@opentelemetry/instrumentation-pg';
import { TracerProvider } from '@opentelemetry/sdk-trace';
import * as library from 'mikro-orm-jobs';
import assert from 'node:assert/strict';
import { createRequire } from 'node:module';
import { test } from 'node:test';
import { bookingSchema, runScenario } from './scenario.ts';

trace.setGlobalTracerProvider(new TracerProvider());
new PgInstrumentation({ addSqlCommenterCommentToQueries: true }).enable();
// The instrumentation hooks into `require()`.
createRequire(import.meta.url)('pg');
const { MikroORM } = await import('@mikro-orm/postgresql');

test("the scenario runs with OpenTelemetry's SQL commenter", async t => {
  const orm = await MikroORM.init({
    clientUrl: process.env.DATABASE_URL,
    entities: [bookingSchema, ...library.jobEntities],
  });
  t.after(() => orm.close());
  await orm.schema.refresh();

  const [{ text }] = await orm.em.fork().execute('select current_query() as text');
  assert.match(text, /traceparent=/);
  await runScenario(library, orm);
});
