import { describe } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/postgresql';
import { AsyncResource } from 'node:async_hooks';
import type { MysqlFlavor } from '../../scripts/mysql-server.ts';
import type { JobKey, Submission, SubmissionOptions } from '../../src/index.ts';
import { sendMail } from '../support/builders.ts';
import { drivers, isMysql, type TestOrm } from '../support/orm.ts';

export function aJob(id?: string, options: SubmissionOptions = {}, payload: unknown = {}): Submission {
  return sendMail.create(payload, { scope: 'shop', id, ...options });
}

export function keyOf(id: string): JobKey {
  return { scope: 'shop', id };
}

interface Host {
  readonly orm: TestOrm;
}

export function forEachServer(define: (server: MysqlFlavor) => void): void {
  for (const server of drivers.filter(isMysql)) {
    describe(`on ${server}`, () => define(server));
  }
}

export function forkOf({ orm }: Host): EntityManager {
  return orm.em.fork({ disableContextResolution: true });
}

/** Runs `work` in a REPEATABLE READ transaction whose snapshot is older than `change`. */
export function afterSnapshot<T>(
  host: Host,
  change: () => Promise<unknown>,
  work: (em: EntityManager) => Promise<T>,
): Promise<T> {
  const outside = AsyncResource.bind(change);

  return forkOf(host).transactional(async em => {
    await em.execute('select count(*) from durable_job');
    await outside();
    return work(em);
  });
}

export function insertOrder(em: EntityManager, id: string): Promise<unknown> {
  return em.execute('insert into order_ (id) values (?)', [id]);
}

/** Runs `work` while another transaction is open, and then rolls that back. */
export async function withRival<T>(host: Host, work: (rival: EntityManager) => Promise<T>): Promise<T> {
  const rival = forkOf(host);
  await rival.begin();

  try {
    return await work(rival);
  } finally {
    await rival.rollback();
  }
}

/**
 * Makes `em` the victim of a deadlock: InnoDB chooses the transaction that has written less.
 *
 * @param wait needs a lock that `hold` has taken in the other transaction
 * @returns the error of `wait`
 */
export function deadlock(
  host: Host,
  em: EntityManager,
  wait: () => Promise<unknown> = () => insertOrder(em, 'theirs'),
  hold: (rival: EntityManager) => Promise<unknown> = rival => insertOrder(rival, 'theirs'),
): Promise<unknown> {
  return withRival(host, async rival => {
    await rival.execute(`insert into order_ (id) values ${Array.from({ length: 200 }, (_, n) => `('w${n}')`).join()}`);
    await hold(rival);
    await insertOrder(em, 'ours');
    const [error] = await Promise.all([wait().catch((thrown: unknown) => thrown), insertOrder(rival, 'ours')]);

    return error;
  });
}

/** Runs `work` with the shortest lock timeout that the server allows. The pooled connection keeps that setting. */
export async function impatiently<T>(em: EntityManager, work: () => Promise<T>): Promise<T> {
  await em.execute('set session innodb_lock_wait_timeout = 0');

  return work();
}
