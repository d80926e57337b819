import { CreateRequestContext } from '@mikro-orm/decorators/legacy';
import { setTimeout as delay } from 'node:timers/promises';
import type { TestOrm } from '../../../support/orm.ts';
import type { Role } from '../contracts.ts';
import { handlersOf, role as executor, type WriteEffect } from './executor.ts';

const rows = ['SIGKILL', 'SIGSTOP', 'lost COMMIT replies'];

/** The executor's items, whose effect a method with `@CreateRequestContext()` writes while a savepoint is open. */
export const role: Role = {
  ...executor,
  name: 'joined contexts',
  isSampled: false,
  exemptionOn: (_, { name }) => (rows.includes(name) ? null : "the executor's cell covers it"),
  create: app => app.jobs.executor({ handlers: handlersOf(app, besideFailingSavepoint) }),
};

const besideFailingSavepoint: WriteEffect = async (em, write) => {
  // Like an injected one, it resolves to the context's EntityManager.
  const service = { em: em.fork({ useContext: true }) };
  const method = { value: async () => await write(service.em) };
  CreateRequestContext()(service, 'method', method);
  const failing = em.transactional(async inner => {
    await write(inner as TestOrm['em']);
    await delay(100);
    throw new Error('declined');
  });

  await Promise.all([failing.catch(() => {}), method.value.call(service)]);
};
