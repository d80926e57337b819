import { context, trace } from '@opentelemetry/api';
import { InMemorySpanExporter, SimpleSpanProcessor } from '@opentelemetry/sdk-trace';
import { defineJob, jobEntities, Jobs } from '../../../../src/index.ts';
import { openTelemetry } from '../../../../src/opentelemetry/index.ts';
import { registerTracing } from '../../../opentelemetry/support/register-tracing.ts';
import { closeOrm, openOrm, type Driver } from '../../../support/orm.ts';
import { runUntilTerminated, shortLease } from './run-until-terminated.ts';

// A process whose spans go to an exporter of its own. `web` serves a request that adds a job, and ends. `worker` runs `charge`, which adds
// `receipt`, and `receipt`; its first `charge` hangs if it is told so. Each prints the spans that it would send, as lines of JSON.
const [driver, dbName, role] = process.argv.slice(2) as [Driver, string, 'web' | 'worker' | 'hanging'];
const exporter = new InMemorySpanExporter();
registerTracing({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });

const orm = await openOrm(driver, jobEntities, { dbName, pool: { min: 0, max: 10 } });
const jobs = new Jobs({ orm, telemetry: openTelemetry(), logger: { info: () => {}, warn: () => {}, error: () => {} } });
const charge = defineJob<object>()({ name: 'charge', onInterrupt: 'requeue' });
const receipt = defineJob<object>()({ name: 'receipt' });

if (role === 'web') {
  const request = trace.getTracer('web').startSpan('POST /orders');
  await context.with(trace.setSpan(context.active(), request), () =>
    orm.em.fork().transactional(em => jobs.stage(em, charge.create({}, { id: 'order-1:charge' }))),
  );
  request.end();
  await closeOrm(orm);
} else {
  const executor = jobs.executor({
    handlers: [
      jobs.handler(charge, async () => {
        if (role === 'hanging') {
          console.log('hangs');
          await new Promise(() => {});
        }
        await jobs.submit(receipt.create({}));
      }),
      jobs.handler(receipt, () => {}),
    ],
    pollInterval: 100,
    ...shortLease,
  });
  await runUntilTerminated(executor, orm);
}

for (const span of exporter.getFinishedSpans()) {
  const { spanId } = span.spanContext();
  const links = span.links.map(link => link.context.spanId);
  console.log(JSON.stringify({ name: span.name, spanId, parent: span.parentSpanContext?.spanId ?? null, links }));
}
