import 'reflect-metadata';
import { MikroORM, RequestContext } from '@mikro-orm/core';
import { Test } from '@nestjs/testing';
import { Jobs } from 'mikro-orm-jobs';
import { handlersOf } from 'mikro-orm-jobs/nestjs';
import { testJobs } from 'mikro-orm-jobs/testing';
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { Mailer } from './billing.js';
import { Order, Report } from './entities.js';
import { reportSales } from './jobs.js';
import { Orders } from './orders.js';

test('an order is charged, has a receipt, and is in the report', async () => {
  process.env.DATABASE = ':memory:';
  const { AppModule } = await import('./app.module.js');
  const mails: string[] = [];
  const module = await Test.createTestingModule({ imports: [AppModule] })
    .overrideProvider(Mailer)
    .useValue({ send: async (text: string) => void mails.push(text) })
    .compile();
  const orm = module.get(MikroORM);
  const jobs = module.get(Jobs);
  await orm.schema.create();

  const { id } = await RequestContext.create(orm.em, () => module.get(Orders).place(1250));
  await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });
  await jobs.submit(reportSales.create({}));
  await testJobs(jobs).drain({ handlers: handlersOf(module), throwErrors: true });

  const em = orm.em.fork();
  assert.equal((await em.findOneOrFail(Order, { id })).state, 'paid');
  assert.deepEqual(mails, [`order ${id}: 12.5 € paid`]);
  assert.deepEqual(
    (await em.findAll(Report)).map(({ amount }) => amount),
    [1250],
  );
  await module.close();
});

test('the application serves requests, runs jobs, and shuts down on a signal', async t => {
  const folder = mkdtempSync(path.join(tmpdir(), 'nestjs-shop-'));
  const { NODE_TEST_CONTEXT: _, ...env } = process.env;
  const app = spawn(process.execPath, [path.join(import.meta.dirname, 'main.js')], {
    env: { ...env, DATABASE: path.join(folder, 'shop.db'), PORT: '0', ADMIN_PASSWORD: 'tea' },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.after(() => app.kill('SIGKILL')); // in case the test fails early
  const output = createInterface(app.stdout);
  const lines: string[] = [];
  output.on('line', line => lines.push(line));
  const seen = async (pattern: RegExp): Promise<string> => {
    for (;;) {
      const match = lines.map(line => pattern.exec(line)).find(found => found !== null);
      if (match) return match[1]!;
      await once(output, 'line');
    }
  };

  const url = (await seen(/listening on (\S+)/)).replace('[::1]', 'localhost');
  const headers = { 'content-type': 'application/json' };
  const placed = await fetch(`${url}/orders`, { method: 'POST', headers, body: JSON.stringify({ amount: 300 }) });
  const { id } = (await placed.json()) as { id: string };
  await seen(new RegExp(`order (${id}): 3 € paid`));

  assert.equal(((await (await fetch(`${url}/orders/${id}`)).json()) as Order).state, 'paid');
  assert.deepEqual(await (await fetch(`${url}/health`)).json(), { jobs: { status: 'up' } });

  const authorization = `Basic ${Buffer.from('ann:tea').toString('base64')}`;
  assert.equal((await fetch(`${url}/admin/jobs`)).status, 401);
  assert.match(
    await (await fetch(`${url}/admin/jobs?page=jobs`, { headers: { authorization } })).text(),
    /card\.charge/,
  );
  app.kill('SIGTERM');
  assert.deepEqual(await once(app, 'exit'), [143, null]);
  rmSync(folder, { recursive: true });
});
