// `defineWorkflow()` with what applications inject and configure. It empties the database, so it runs last.
import 'reflect-metadata';
import { EntityManager, MikroORM, RequestContext } from '@mikro-orm/core';
import { Scope } from '@nestjs/common';
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { Account, Change, cls, User } from './bank.js';
import { execute, ways, WorkflowApp, type Program, type Way } from './workflow-app.js';

const credited = 'accounts of main: 6 1 1';
const audited = `${credited}; changes by ann: 8`;
const ofTenant = 'accounts of acme: 6 1 1';
const inSchema = 'acme.accounts of main: 6 1 1';

/** MikroORM prefers a test's transaction to any request context, and sets no session variables inside it. */
const committing = ways.filter(way => !way.includes('in em'));
const withoutRetries = ways.filter(way => !way.includes('retries'));
const straight: Way[] = ['executor', 'drain in em'];

const app = new WorkflowApp();

for (const database of ['SQLite', 'PostgreSQL'] as const) {
  application('singleton providers', database, {}, () => {
    leaves('an injected repository', credited, {});
    leaves('a service that flushes', credited, { write: (bank, name) => bank.creditAndFlush(name) });
    leaves('@Transactional() in steps', credited, {
      write: (bank, name) => bank.inTransaction(() => bank.credit(name)),
    });
    leaves('@EnsureRequestContext() around and in steps', credited, {
      around: (bank, steps) => bank.inSomeContext(steps),
      write: (bank, name) => bank.inSomeContext(() => bank.credit(name)),
    });
    leaves(
      '@CreateRequestContext() around steps',
      credited,
      { around: (bank, steps) => bank.inNewContext(steps) },
      committing,
    );
    fails(
      '@Transactional() around steps',
      /AmbientTransactionError/,
      { around: (bank, steps) => bank.inTransaction(steps) },
      ['executor'],
    );
    fails('a provider that caches an entity', /Account from the step "plain"/, {
      write: (bank, name) => bank.creditCached(name),
    });

    leaves('a filter from middleware', ofTenant, { middleware: ({ em }, next) => (setTenant(em), next()) });
    leaves("a filter in the middleware's own request context", ofTenant, {
      middleware: ({ em }, next) =>
        RequestContext.create(em, () => (setTenant(RequestContext.getEntityManager()!), next())),
    });

    leaves('a soft-delete subscriber', `${credited}; closings: 6 1 1`, { write: (bank, name) => bank.close(name) });
    leaves("an audit subscriber with a user's id", audited, { middleware: (_, next) => withCls('user', 'ann', next) });
    leaves('an audit subscriber with a user from a fork', audited, {
      middleware: async ({ em }, next) =>
        withCls('user', await em.fork({ keepTransactionContext: true }).findOneOrFail(User, 'ann'), next),
    });
    leaves('new entities with generated ids, and a user from outside the identity map', 'changes by ann: 8', {
      middleware: async ({ em }, next) =>
        withCls('user', await em.findOneOrFail(User, 'ann', { disableIdentityMap: true }), next),
      write: async ({ em }) => em.create(Change, { author: cls.get('user') } as Change),
    });
    fails('a user in `job.em`', /holds an entity User/, {
      middleware: async ({ em }, next) => withCls('user', await em.findOneOrFail(User, 'ann'), next),
    });

    leaves(
      'a second ORM that steps flush',
      'counters: 6 1 1',
      { write: (bank, name) => bank.count(name).then(() => bank.statistics.flush()) },
      withoutRetries,
    );
    fails("a second ORM that steps don't flush", /Counter of another ORM/, { write: (bank, name) => bank.count(name) });
  });

  application('request-scoped EntityManagers', database, { scope: Scope.REQUEST }, () => {
    leaves('a repository with a filter from middleware', ofTenant, {
      middleware: ({ em }, next) => (setTenant(em), next()),
    });
    leaves('@Transactional() in steps', credited, {
      write: (bank, name) => bank.inTransaction(() => bank.credit(name)),
    });
    fails('a provider that caches an entity', /Account from the step "plain"/, {
      write: (bank, name) => bank.creditCached(name),
    });
  });

  application('nestjs-cls as `context`', database, { context: () => cls.get<EntityManager>('em') }, () => {
    leaves(
      'a filter on the stored fork',
      ofTenant,
      { middleware: ({ em }, next) => withCls('em', setTenant(em.fork()), next) },
      committing,
    );
    leaves('a service that reads `job.em` from the store', ofTenant, {
      middleware: ({ em }, next) => withCls('em', setTenant(em), next),
      write: async (_, name) => (await cls.get<EntityManager>('em').findOneOrFail(Account, { name })).balance++,
    });
  });
}

application('schemas and a second connection', 'PostgreSQL', {}, () => {
  leaves('a schema from middleware', inSchema, { middleware: ({ em }, next) => ((em.schema = 'acme'), next()) });
  leaves(
    "a schema in the middleware's own request context",
    inSchema,
    { middleware: ({ em }, next) => RequestContext.create(em, next, { schema: 'acme' }) },
    committing,
  );
  leaves(
    '@CreateRequestContext() in steps',
    credited,
    {
      write: (bank, name) => bank.inNewContext(() => bank.credit(name).then(() => bank.em.flush())),
    },
    committing,
  );
});

// `forkOptions: { useContext: false }` has the same effect, but @mikro-orm/nestjs 6 ignores that option.
const fork = {
  provide: EntityManager,
  scope: Scope.REQUEST,
  inject: [MikroORM],
  useFactory: ({ em }: MikroORM) => em.fork(),
};

application('forks that ignore the context', 'PostgreSQL', { providers: [fork] }, () => {
  void test('are reported once, even if they load no entity', async () => {
    const program: Program = { write: ({ em }, name) => em.nativeUpdate(Account, { name }, { balance: 1 }) };

    assert.deepEqual((await app.run(program, 'executor')).warnings, ['context_outside_transaction']);
    assert.deepEqual((await app.run(program, 'executor')).warnings, []);
  });
});

application('a replica without tables', 'PostgreSQL', { replicas: [{ dbName: 'postgres' }] }, () => {
  void test('serves queries outside jobs', () => assert.rejects(app.orm.em.fork().count(Account), /does not exist/));
  leaves('an injected repository', credited, {});
  leaves(
    '@CreateRequestContext() around steps',
    credited,
    { around: (bank, steps) => bank.inNewContext(steps) },
    committing,
  );
});

for (const sessionContext of 'setSessionContext' in EntityManager.prototype ? ['transaction', 'connection'] : []) {
  application(`session variables per ${sessionContext}`, 'PostgreSQL', { sessionContext }, () => {
    const check = `balance = 0 or coalesce(current_setting('app.tenant', true), '') = tenant`;
    before(() => execute(app.orm.em, `alter table accounts add check (${check})`));

    leaves(
      'a constraint that reads a variable from middleware',
      credited,
      {
        middleware: ({ em }, next) => {
          (em as unknown as { setSessionContext(context: object): void }).setSessionContext({
            variables: { 'app.tenant': 'main' },
          });
          return next();
        },
      },
      committing,
    );
  });
}

type Opening = Parameters<WorkflowApp['open']>;

function application(title: string, database: Opening[0], options: Opening[1], define: () => void): void {
  void describe(`${title}, on ${database}`, () => {
    before(() => app.open(database, options));
    after(() => app.close());
    define();
  });
}

function leaves(title: string, rows: string, program: Program, chosen: readonly Way[] = ways): void {
  void test(`each step writes once with ${title}`, async () => {
    for (const way of chosen) {
      const { calls, ...outcome } = await app.run(program, way);

      assert.deepEqual({ way, ...outcome }, { way, error: null, rows, warnings: [] });
      assert.ok(straight.includes(way) ? calls === 1 : calls > 5, `${way}: ${calls} calls`);
    }
  });
}

function fails(title: string, reason: RegExp, program: Program, chosen: readonly Way[] = straight): void {
  void test(`the job fails with ${title}`, async () => {
    for (const way of chosen) {
      assert.match(String((await app.run(program, way)).error), new RegExp(`^failed: .*${reason.source}`));
    }
  });
}

function setTenant(em: EntityManager): EntityManager {
  em.setFilterParams('tenant', { tenant: 'acme' });
  return em;
}

function withCls<T>(key: string, value: unknown, next: () => T): T {
  return cls.run(() => (cls.set(key, value), next()));
}
