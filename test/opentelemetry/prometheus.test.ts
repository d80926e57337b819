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

    const names = { metrics, PrometheusExporter: LocalExporter, MeterProvider, openTelemetry, Jobs, orm, console };
    const samples = samplesOf(page).map(({ code }) => code);
    jobs = await runSample(samples.join('\n'), names, 'jobs');
  });
  afterEach(async () => {
    await scrape(); // A stopped executor is reported one last time, which would reach the next test.
    metrics.disable();
    jest.restoreAllMocks();
    server.close();
    await dropOrm(orm);
  });

  const submit = (length: number) => jobs.submit(Array.from({ length }, () => charge.create(null)));
  const scrape = async () => (await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)).text();

  async function gauge(name: string, queue = 'billing'): Promise<number> {
    return Number(new RegExp(`^${name}\\{.*_queue="${queue}".*\\} (.+)`, 'm').exec(await scrape())?.[1]);
  }

  test('a process without an executor reports the due jobs as demand, and no built-in backlog', async () => {
    await submit(3);
    await jobs.submit(charge.create(null, { delay: '1h' }));

    expect(await gauge('jobs_demand')).toBe(3);
    expect(await gauge('jobs_demand', 'default')).toBe(0);
    expect(await scrape()).not.toContain('mikro_orm_jobs_backlog');
  });

  test("the demand stops at the queue's concurrency limit", async () => {
    await submit(3);
    await jobs.queues.limit('billing', 2);

    expect(await gauge('jobs_demand')).toBe(2);
  });

  test('the demand is -1 instead of its last value while the queries fail', async () => {
    await submit(3);
    expect(await gauge('jobs_demand')).toBe(3);

    const logged = jest.spyOn(console, 'error').mockImplementation(() => {});
    await orm.em.execute('alter table durable_job rename to hidden_job');
    const whileFailing = await gauge('jobs_demand');
    await orm.em.execute('alter table hidden_job rename to durable_job');

    expect([whileFailing, await gauge('jobs_demand')]).toEqual([-1, 3]);
    expect(logged).toHaveBeenCalledWith(expect.objectContaining({ code: 'SCHEMA_MISSING' }));
  });

  test('a delayed job in a queue without an executor causes jobs_unserved', async () => {
    await jobs.submit(charge.create(null, { delay: '1h' }));
    const executor = jobs.executor({ handlers: [jobs.handler(defineJob<null>()({ name: 'other' }), () => {})] });
    await executor.start();

    const exported = await scrape();
    await executor.stop();

    expect(exported).toMatch(/_problem="jobs_unserved".*\} 1$/m);
  });

  test('a paused queue keeps its built-in backlog, but demands only its running jobs', async () => {
    await submit(3);
    let finish: (() => void) | undefined;
    const handler = jobs.handler(charge, () => new Promise<void>(resolve => (finish = resolve)));
    const executor = jobs.executor({ handlers: [handler], concurrency: 1 });
    await executor.start();
    await until(() => finish !== undefined);
    expect([await gauge('jobs_paused'), await gauge('jobs_demand')]).toEqual([0, 3]);

    await jobs.queues.pause('billing');
    expect([await gauge('jobs_paused'), await gauge('jobs_demand')]).toEqual([1, 1]);

    finish!();
    await executor.stop();
    expect(await gauge('jobs_demand')).toBe(0);

    await executor.start();
    expect(await gauge('mikro_orm_jobs_backlog')).toBe(2);
    await executor.stop();
  });

  test('every metric, label and label value in the alert rules and the KEDA query is exported', async () => {
    jest.spyOn(console, 'error').mockImplementation(() => {}); // the sample has the default logger
    await submit(1);
    const executor = jobs.executor({ handlers: [jobs.handler(charge, () => Promise.reject(new Error('declined')))] });
    await executor.runUntilIdle();
    await jobs.queues.pause('billing');
    await submit(1);
    await executor.start();

    const exported = await scrape();
    await executor.stop();

    const yaml = samplesOf(page, 'yaml').map(({ code }) => code.replace(/#.*/g, ''));
    const names = yaml.join('\n').match(/\w+_\w+(="\w+")?/g)!;
    expect(names.filter(name => !new RegExp(`\\b${name}[{=,}]`).test(exported))).toEqual([]);
  });
});
