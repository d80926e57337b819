/*
 * What OpenTelemetry costs: CPU of Node for each job of a drain on SQLite in memory.
 *
 *   npm run bench -- telemetry [--count 20000] [--repeats 5]
 */
import { MikroORM } from '@mikro-orm/sqlite';
import { metrics } from '@opentelemetry/api';
import { InMemoryMetricExporter, MeterProvider, PeriodicExportingMetricReader } from '@opentelemetry/sdk-metrics';
import { BatchSpanProcessor, TraceIdRatioBasedSampler } from '@opentelemetry/sdk-trace';
import { execFileSync } from 'node:child_process';
import os from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { registerTracing } from '../test/opentelemetry/support/register-tracing.ts';
import { defineJob, jobEntities, Jobs } from './dist/index.mjs';
import { openTelemetry } from './dist/opentelemetry.mjs';
import { median } from './measure/numbers.mjs';
import { format, table } from './report/table.mjs';

const settings = ['off', 'without an SDK', '1 % traced', 'all traced'];
const { values: options } = parseArgs({
  options: {
    count: { type: 'string', default: '20000' },
    repeats: { type: 'string', default: '5' },
    setting: { type: 'string' },
  },
});

if (options.setting !== undefined) {
  console.log(await microsForJob(options.setting, Number(options.count)));
} else {
  const measured = new Map(settings.map(setting => [setting, []]));
  // One after the other, so that a busy moment of the machine meets them all.
  for (let repeat = 0; repeat < Number(options.repeats); repeat++) {
    for (const setting of settings) {
      const args = [fileURLToPath(import.meta.url), '--setting', setting, '--count', options.count];
      measured
        .get(setting)
        .push(Number(execFileSync(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })));
    }
  }

  const rows = [...measured].map(([setting, micros]) => [setting, format(median(micros)), format(Math.min(...micros))]);
  console.log(`Node ${process.version}, load average (1 min) at the end: ${os.loadavg()[0].toFixed(1)}\n`);
  console.log(table(['', 'CPU, µs/job', 'least'], rows, 1));
}

async function microsForJob(setting, count) {
  if (setting.endsWith('traced')) {
    const exporter = { export: (_, done) => done({ code: 0 }), shutdown: async () => {} };
    const sampler = new TraceIdRatioBasedSampler(setting.startsWith('1 %') ? 0.01 : 1);
    registerTracing({ sampler, spanProcessors: [new BatchSpanProcessor({ exporter })] });
    const reader = new PeriodicExportingMetricReader({ exporter: new InMemoryMetricExporter(0) });
    metrics.setGlobalMeterProvider(new MeterProvider({ readers: [reader] }));
  }

  const orm = await MikroORM.init({ dbName: ':memory:', entities: jobEntities });
  await orm.schema.create();
  const jobs = new Jobs({ orm, ...(setting !== 'off' && { telemetry: openTelemetry() }) });
  const work = defineJob()({ name: 'work' });
  await jobs.submit(Array.from({ length: count }, () => work.create({})));

  let left = count;
  let end;
  const all = new Promise(resolve => (end = resolve));
  const handler = jobs.handler(work, async () => void (--left === 0 && end()));
  const executor = jobs.executor({ handlers: [handler], concurrency: 100 });
  const before = process.cpuUsage();
  await executor.start();
  await all;
  await executor.stop();
  const { user, system } = process.cpuUsage(before);
  await orm.close();
  // Readers of metrics have timers.
  setImmediate(() => process.exit());

  return (user + system) / count;
}
