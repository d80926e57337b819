import { describe, expect, test } from '@jest/globals';
import * as common from '@nestjs/common';
import { APP_GUARD, Reflector } from '@nestjs/core';
import { ExpressAdapter } from '@nestjs/platform-express';
import * as crypto from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { compileFunction } from 'node:vm';
import ts from 'typescript';
import { createDashboard } from '../../src/dashboard/index.ts';
import { Jobs } from '../../src/index.ts';
import { JobsDashboard } from '../../src/nestjs/dashboard/index.ts';
import { samplesOf } from '../project/docs/support/pages.ts';
import { charge, openShop } from './shop.ts';

const shop = openShop();
const ann = 'ann:0123456789:äbcdefghij';
const basic = (user: string) => `Basic ${Buffer.from(user).toString('base64')}`;

interface Recipe {
  readonly showJobs: RequestListener;
  readonly JobsPage: common.Type;
  operatorAccess(authorization?: string): unknown;
}

/** Runs the page's samples as one module. */
function loadRecipe(users: string | undefined, jobs = new Jobs({ orm: shop.orm })): Recipe {
  const source = samplesOf('docs/dashboard-authentication.md')
    .map(({ code }) => code)
    .join('\n');
  const code = ts.transpile(source, {
    module: ts.ModuleKind.CommonJS,
    target: ts.ScriptTarget.ES2022,
    experimentalDecorators: true,
  });
  const modules: Record<string, object> = {
    'node:crypto': crypto,
    '@nestjs/common': common,
    'mikro-orm-jobs/dashboard': { createDashboard },
    'mikro-orm-jobs/nestjs/dashboard': { JobsDashboard },
  };
  const globals = {
    exports: {},
    require: (name: string) => modules[name],
    process: { env: { DASHBOARD_USERS: users } },
    Buffer,
    Reflect,
    jobs,
  };
  Reflect.apply(compileFunction(code, Object.keys(globals)), null, Object.values(globals));

  return globals.exports as Recipe;
}

const bearerGuard: common.CanActivate = {
  canActivate: context =>
    new Reflector().getAllAndOverride<boolean>('isPublic', [context.getHandler(), context.getClass()]) ||
    context.switchToHttp().getRequest<{ headers: Record<string, string> }>().headers.authorization === 'Bearer api',
};

const servers = {
  Node: ({ showJobs }: Recipe) => Promise.resolve(createServer(showJobs)),
  NestJS: async ({ JobsPage }: Recipe) => {
    const module = await shop.compile({
      controllers: [JobsPage],
      providers: [{ provide: APP_GUARD, useValue: bearerGuard }],
    });
    const app = await module.createNestApplication(new ExpressAdapter(), { logger: false }).init();
    return app.getHttpServer() as Server;
  },
};

describe('the recipe for a bearer-token API', () => {
  test.each(['Node', 'NestJS'] as const)('asks for a password, and accepts only its own forms, in %s', async host => {
    const jobs = new Jobs({ orm: shop.orm });
    await jobs.submit(charge.create({ orderId: '1' }, { id: 'a' }));
    const server = await servers[host](loadRecipe(`ben:${'b'.repeat(20)}, ${ann}`, jobs));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const ask = (headers: Record<string, string>, init?: RequestInit) =>
      fetch(`${origin}/admin/jobs?page=job&id=a`, {
        ...init,
        redirect: 'manual',
        headers: { authorization: basic(ann), ...headers },
      });
    const cancel = async (headers: Record<string, string>) =>
      (
        await ask(headers, {
          method: 'POST',
          body: new URLSearchParams({ request: crypto.randomUUID(), action: 'cancel' }),
        })
      ).status;

    try {
      for (const authorization of ['', 'Bearer api', 'Basic %', basic('ann:'), basic(`${ann}x`)]) {
        const { status, headers } = await ask({ authorization });
        expect([status, headers.get('www-authenticate')]).toEqual([401, 'Basic realm="Jobs", charset="UTF-8"']);
      }
      expect((await ask({})).status).toBe(200);
      expect(await cancel({ 'sec-fetch-site': 'cross-site' })).toBe(403);
      expect(await cancel({ origin: 'https://other.example.org' })).toBe(403);
      expect(await cancel({ origin })).toBe(303);
      expect(await jobs.scope('').get('a')).toMatchObject({ state: 'cancelled', changedBy: 'ann' });
    } finally {
      server.close().closeAllConnections();
    }
  });

  test('admits nobody without users, and refuses a short password', () => {
    expect(loadRecipe(undefined).operatorAccess()).toBeNull();
    expect(() => loadRecipe('ann:')).toThrow('at least 20 characters');
  });
});
