import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { PostgresServer } from '../../../scripts/postgres-server.ts';
import type { Attempt } from '../../../src/core/contracts/attempt.ts';
import type { SubmissionOptions } from '../../../src/core/job/submission.ts';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { succeeded } from '../../adapter/store/given.ts';
import { eventually } from '../processes/support/wait.ts';
import { aClaim, anExecutor, sendMail } from '../../support/builders.ts';
import { closeOrm, createTables, drivers, openOrm, type TestOrm } from '../../support/orm.ts';

const ids = ['a', 'b', 'c'];
const quiet = { debug() {}, info() {}, warn() {}, error() {} };

if (drivers.includes('postgresql')) {
  describe('a PostgreSQL server that crashes with unflushed WAL', () => {
    let folder: string;
    let server: PostgresServer;
    let orm: TestOrm;
    let jobs: Jobs;

    beforeEach(async () => {
      folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-crashing-'));
      PostgresServer.initialise(folder);
      // The WAL is flushed only when a commit waits for it, not in the background.
      server = await PostgresServer.start(folder, { wal_writer_delay: '10s' });
      orm = await openOrm('postgresql', jobEntities, { clientUrl: server.url, dbName: 'postgres' } as never);
      await createTables(orm);
      jobs = new Jobs({ orm, notifications: false, logger: quiet });
      await jobs.store.register(anExecutor({ id: 'executor-1' }));
    });
    afterEach(async () => {
      await closeOrm(orm);
      await server.stop();
      fs.rmSync(folder, { recursive: true });
    });

    async function claimed(options: (id: string) => SubmissionOptions): Promise<Attempt[]> {
      await jobs.submit(ids.map(id => sendMail.create({}, { id, ...options(id) })));
      const { attempts } = await jobs.store.claim(aClaim());

      return attempts;
    }

    async function crash(): Promise<void> {
      await server.crash();
      await server.start();
      // The pool finds out one by one that its connections have ended.
      await eventually(() => jobs.get('a').then(Boolean, () => false));
    }

    async function states(): Promise<unknown[]> {
      const all = await Promise.all(ids.map(id => jobs.get(id)));
      return all.map(job => [job!.state, job!.attemptCount]);
    }

    test('keeps every claim, including those of requeueable jobs, and their attempts continue', async () => {
      const attempts = await claimed(id => ({ onInterrupt: 'requeue', keep: id === 'a' ? 'job' : 'everything' }));

      await crash();

      expect(await states()).toEqual(ids.map(() => ['running', 1]));
      expect(await jobs.store.settle(attempts.map(attempt => succeeded(attempt)))).toEqual(
        ids.map(() => ({ answer: 'settled', state: 'succeeded' })),
      );
    });
  });
}
