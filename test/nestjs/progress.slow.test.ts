import { describe, expect, test } from '@jest/globals';
import * as common from '@nestjs/common';
import { ExpressAdapter } from '@nestjs/platform-express';
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import readline from 'node:readline';
import vm from 'node:vm';
import * as rxjs from 'rxjs';
import ts from 'typescript';
import { Jobs } from '../../src/index.ts';
import { refOf, succeeded } from '../adapter/store/given.ts';
import { samplesOf } from '../project/docs/support/pages.ts';
import { anExecutor } from '../support/builders.ts';
import { ManualPoll } from '../support/manual-poll.ts';
import { until } from '../support/until.ts';
import { charge, openShop } from './shop.ts';

const shop = openShop();

/** Compiles and runs the sample of docs/progress.md that exports this name. */
function sample<T>(name: string, jobs?: Jobs): T {
  const { code } = samplesOf('docs/progress.md').find(each => each.code.includes(name))!;
  const compiled = ts.transpile(code, {
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.CommonJS,
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  });
  const packages: Record<string, object> = { '@nestjs/common': common, rxjs, 'mikro-orm-jobs': { Jobs } };
  const globals = { exports: {} as Record<string, T>, require: (id: string) => packages[id], jobs, Reflect };
  vm.compileFunction(compiled, Object.keys(globals))(...Object.values(globals));

  return globals.exports[name]!;
}

const servers = {
  async Node() {
    const jobs = new Jobs({ orm: shop.orm });
    const stream = sample<(...given: unknown[]) => void>('streamProgress', jobs);
    const server = http.createServer(({ url }, response) => stream(response, 'acme', url!.split('/')[2]));
    await once(server.listen(0, '127.0.0.1'), 'listening');

    return { jobs, server, close: async () => server.close().closeAllConnections() };
  },

  async NestJS() {
    const module = await shop.compile({ controllers: [sample('ProgressController')] }, { executor: false });
    const app = module.createNestApplication(new ExpressAdapter(), { logger: false });
    app.use((request: object, _: unknown, next: () => void) => {
      Object.assign(request, { user: { tenant: 'acme' } });
      next();
    });

    return { jobs: app.get(Jobs), server: (await app.listen(0, '127.0.0.1')) as http.Server, close: () => app.close() };
  },
};

/** Serves a queued job of this scope, and connects a client of the tenant `acme`, which never closes an idle connection. */
async function connected(name: keyof typeof servers, scope = 'acme') {
  const { jobs, server, close } = await servers[name]();
  server.keepAliveTimeout = 0;
  const time = new ManualPoll(jobs);
  const { job } = await jobs.submit(charge.create({ orderId: '1' }, { scope }));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/jobs/${job.id}/progress`;
  const request = http.get(url, { agent: new http.Agent({ keepAlive: true }) });
  const [response] = (await once(request, 'response')) as [http.IncomingMessage];
  const events: unknown[] = [];
  readline
    .createInterface(response)
    .on('line', line => line.startsWith('data:') && events.push(JSON.parse(line.slice(5))))
    .on('error', () => {});
  await until(() => events.length === 1);

  return { jobs, job, time, response, events, close };
}

describe.each(['Node', 'NestJS'] as const)("the manual's event stream in %s", name => {
  test('sends the progress, and ends with the job', async () => {
    const { jobs, job, time, response, events, close } = await connected(name);
    await jobs.store.register(anExecutor({ id: name }));
    const attempt = (await jobs.store.tryStart(job, name))!;

    await jobs.store.progress([{ ...refOf(attempt), value: 40, message: null }]);
    await time.pass(500);
    await jobs.store.settle([succeeded(attempt)]);
    await time.pass(500);
    await until(() => response.readableEnded);
    await close();

    expect(response.headers['content-type']).toMatch('text/event-stream');
    expect(events).toEqual([
      { state: 'queued', progress: 0 },
      { state: 'running', progress: 40 },
      { state: 'succeeded', progress: 40 },
    ]);
  });

  test("reports another tenant's job as missing", async () => {
    const { events, close } = await connected(name, 'other');
    await close();

    expect(events).toEqual([{ state: 'missing' }]);
  });

  test.each(['the client leaves', 'the server shuts down'])('stops polling when %s', async occasion => {
    const { time, response, close } = await connected(name);
    expect(time.pending.size).toBe(1);

    await (occasion === 'the client leaves' ? response.destroy() : close());

    await until(() => time.pending.size === 0);
    await close();
  });
});

test('a watch that begins during the shutdown of NestJS yields one snapshot', async () => {
  const { jobs, job, close } = await connected('NestJS');
  await close();

  const snapshots = rxjs.from(jobs.scope('acme').watch(job.id)).pipe(rxjs.toArray());

  expect(await rxjs.lastValueFrom(snapshots)).toMatchObject([{ state: 'queued' }]);
});
