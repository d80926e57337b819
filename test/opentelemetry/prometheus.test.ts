import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { metrics } from '@opentelemetry/api';
import { PrometheusExporter } from '@opentelemetry/exporter-prometheus';
import { MeterProvider } from '@opentelemetry/sdk-metrics';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { defineJob, jobEntities, Jobs } from '../../src/index.ts';
import { openTelemetry } from '../../src/opentelemetry/index.ts';
import { samplesOf } from '../project/docs/support/pages.ts';
import { runSample } from '../project/docs/support/run-sample.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';

const page = 'docs/prometheus.md';
const charge = defineJob<null>()({ name: 'card.charge', queue: 'billing', maxAttempts: 1 });

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs<TestOrm['em']>;
  let server: http.Server;
  let passedMs = 0;

  /** Serves on a free port instead of 9464. */
  class LocalExporter extends PrometheusExporter {
    override async startServer(): Promise<void> {
      server.on('request', (request, response) => this.getMetricsRequestHandler(request, response));
    }
  }

  beforeEach(async () => {
    orm = await createOrm(driver, [...jobEntities]);
    server = http.createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');

    const names = { metrics, PrometheusExporter: LocalExporter, MeterProvider, openTelemetry, Jobs, orm };
    const samples = samplesOf(page).map(({ code }) => code);
    jobs = await runSample(samples.join('\n'), names, 'jobs');

    // The gauges cache their queries by this clock.
    const now = performance.now.bind(performance);
    jest.spyOn(performance, 'now').mockImplementation(() => now() + passedMs);
  });
  afterEach(async () => {
    await dropOrm(orm);
    passedMs += 30_000;
    // A stopped source is reported one last time, which would reach the next test.
    const last = await scrape();
    metrics.disable();
    jest.restoreAllMocks();
    server.close();

    expect(last).not.toMatch(/storage_down.* 1$/m);
  });

  const submit = (length: number) => jobs.submit(Array.from({ length }, () => charge.create(null)));
  const scrape = async () => (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).text();

  async function gauge(name: string, queue = 'billing'): Promise<number> {
    passedMs += 30_000;
    return Number(new RegExp(`^mikro_orm_jobs_${name}\\{.*_queue="${queue}".*\\} (.+)`, 'm').exec(await scrape())?.[1]);
  }

  test('a process without an executor reports no queues by default', async () => {
    await submit(3);

    expect(await scrape()).toContain('messaging_client_sent_messages_total');
    expect(await scrape()).not.toContain('mikro_orm_jobs_backlog');
  });

  test('a paused queue keeps its backlog, but demands only its running jobs', async () => {
    await submit(3);
    let finish: (() => void) | undefined;
    const handler = jobs.handler(charge, () => new Promise<void>(resolve => (finish = resolve)));
    const executor = jobs.executor({ handlers: [handler], concurrency: 1 });
    await executor.start();
    await until(() => finish !== undefined);
    expect([await gauge('paused'), await gauge('demand')]).toEqual([0, 3]);

    await jobs.queues.pause('billing');
    expect([await gauge('paused'), await gauge('demand'), await gauge('backlog')]).toEqual([1, 1, 2]);

    finish!();
    await executor.stop();
  });

  test('with `alwaysReport`, a process without an executor reports the demand, and no stale one', async () => {
    jobs = new Jobs({ orm, telemetry: openTelemetry({ alwaysReport: true }) });
    expect(await scrape()).toMatch(/^mikro_orm_jobs_up\b.* 1$/m);

    const submitted = await submit(3);
    await jobs.submit(charge.create(null, { delay: '1h' }));
    expect(await gauge('demand')).toBe(3);

    await jobs.queues.limit('billing', 2);
    expect(await gauge('demand')).toBe(2);

    await orm.em.execute('alter table durable_job rename to hidden_job');
    const whileFailing = await gauge('demand');
    await orm.em.execute('alter table hidden_job rename to durable_job');
    expect([whileFailing, await gauge('demand')]).toEqual([-1, 2]);

    for (const { job } of submitted) await jobs.cancel(job.id);
    expect(await gauge('demand')).toBe(0);
  });
});
