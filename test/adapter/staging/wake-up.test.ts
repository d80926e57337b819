import { describe, expect, test } from '@jest/globals';
import { RequestContext } from '@mikro-orm/core';
import type { StoreHint } from '../../../src/core/contracts/claims.ts';
import { Jobs } from '../../../src/jobs.ts';
import { anExecutor, aSubmission, someSubmissions } from '../../support/builders.ts';
import { dropOrm, forEachDriver } from '../../support/orm.ts';
import { createHost, idsIn, openHost, useHost, type Host, type HostOptions } from './host.ts';
import { anOrder } from './order.ts';

const silent = { info: () => {}, warn: () => {}, error: () => {} };
const due = expect.objectContaining({ kind: 'due' }) as unknown;

forEachDriver(driver => {
  // A LISTEN connection sends a notification of its own when it is established.
  const host = useHost(driver, { jobsOptions: { notifications: false } });

  test('a listener is notified of a staged job on commit, not on stage or flush', async () => {
    const hints = listening(host);
    const em = host.orm.em.fork();
    await em.begin();
    await host.jobs.stage(em, aSubmission());
    await em.persist(anOrder('order-1')).flush();
    const before = [...hints];

    await em.commit();

    expect([before, [...hints]]).toEqual([[], [due]]);
    await hints.stop();
  });

  test('the job is visible to other connections when the listener is notified', async () => {
    const other = driver !== 'sqlite' ? await openHost(host) : host;
    let seen: Promise<string[]> | undefined;
    const stop = host.jobs.store.subscribe(() => {
      seen ??= idsIn(other.orm, 'durable_job');
    });

    await host.orm.em.fork().transactional(em => host.jobs.stage(em, aSubmission({ id: 'job-1' })));

    expect(await seen).toEqual(['job-1']);
    await stop();
  });

  test('a listener is notified of commits through another Jobs on the same ORM, until it stops', async () => {
    const hints = listening(host);
    const another = new Jobs({ orm: host.orm, notifications: false });

    await another.submit(aSubmission());
    await host.orm.em.fork().transactional(em => another.stage(em, aSubmission()));
    expect([...hints]).toEqual([due, due]);

    await hints.stop();
    await another.submit(aSubmission());
    expect([...hints]).toEqual([due, due]);
  });

  test('a notification has `lanes` only if all of their jobs are due', async () => {
    const hints = listening(host);

    await host.jobs.submit(aSubmission());
    await host.jobs.submit([aSubmission(), aSubmission({ notBefore: new Date('2200-01-01') })]);

    expect([...hints].map(hint => 'lanes' in hint)).toEqual([true, false]);
    await hints.stop();
  });

  test('a recovery notifies the executors of all lanes, because it may free capacity for their jobs', async () => {
    const { job } = await host.jobs.submit(aSubmission());
    const executor = anExecutor();
    await host.jobs.store.register(executor);
    const attempt = await host.jobs.store.tryStart({ scope: job.scope, id: job.id }, executor.id);
    const hints = listening(host);

    await host.jobs.store.recover([attempt!], { requeue: 'always', reason: 'shutdown' });

    expect([...hints]).toContainEqual({ kind: 'due' });
    await hints.stop();
  });

  test('several stages in one transaction send one notification', async () => {
    const hints = listening(host);

    await host.orm.em.fork().transactional(async em => {
      await host.jobs.stage(em, someSubmissions(3));
      await host.jobs.stage(em, aSubmission());
    });

    expect([...hints]).toEqual([due]);
    await hints.stop();
  });

  test.each([
    {
      title: 'a callback that throws',
      run: ({ orm, jobs }: Host) =>
        orm.em.fork().transactional(async em => {
          await jobs.stage(em, aSubmission());
          throw new Error('rolled back');
        }),
    },
    {
      title: 'rollback()',
      run: async ({ orm, jobs }: Host) => {
        const em = orm.em.fork();
        await em.begin();
        await jobs.stage(em, aSubmission());
        await em.rollback();
        await em.transactional(async tx => void tx.persist(anOrder('order-1')));
      },
    },
    {
      title: 'a rolled-back transaction around a released savepoint',
      run: ({ orm, jobs }: Host) =>
        orm.em.fork().transactional(async outer => {
          await outer.transactional(inner => jobs.stage(inner, aSubmission()));
          throw new Error('rolled back');
        }),
    },
    {
      title: 'a transaction in which nothing was staged',
      run: ({ orm }: Host) => orm.em.fork().transactional(async em => void em.persist(anOrder('order-1'))),
    },
    {
      title: 'a rejected stage()',
      run: ({ orm, jobs }: Host) => jobs.stage(orm.em.fork(), aSubmission()),
    },
  ])('a listener is not notified after $title', async ({ run }) => {
    const hints = listening(host);

    await run(host).catch(() => {});

    expect([...hints]).toEqual([]);
    await hints.stop();
  });

  test('staging an existing job sends no notification', async () => {
    const submission = aSubmission();
    await host.jobs.submit(submission);
    const hints = listening(host);

    await host.orm.em.fork().transactional(em => host.jobs.stage(em, submission));
    await host.jobs.submit(submission);

    expect([...hints]).toEqual([]);
    await hints.stop();
  });

  test('submit() notifies listeners when it resolves', async () => {
    const hints = listening(host);

    await host.jobs.submit(aSubmission());
    await host.jobs.submit(someSubmissions(2));

    expect([...hints]).toEqual([due, due]);
    await hints.stop();
  });

  test('a committed submit() resolves and notifies, even if the check of its parents then fails', async () => {
    let looks = 0;
    const other = await createHost(driver, {
      jobsOptions: { notifications: false, logger: silent },
      onQuery: (sql: string) => {
        // The first one is in the transaction.
        if (/verdicts|having parents/.test(sql) && ++looks > 1) throw new Error('the connection is lost');
        return sql;
      },
    } as HostOptions);
    const hints = listening(other);
    const events: string[] = [];
    other.jobs.events.subscribe(({ event }) => void events.push(event));
    const parent = aSubmission({ id: 'parent' });

    const results = await other.jobs.submit([parent, aSubmission({ id: 'child', after: [parent] })]);

    expect(results.map(({ created }) => created)).toEqual([true, true]);
    expect(looks).toBe(2);
    expect([...hints]).toEqual([due]);
    expect(events).toEqual(['job_staged', 'job_staged']);
    await dropOrm(other.orm);
  });

  test('a rejected submit() sends no notification', async () => {
    await host.jobs.submit(aSubmission({ id: 'job-1' }));
    const hints = listening(host);

    await expect(
      host.jobs.submit([aSubmission(), aSubmission({ id: 'job-1', payload: 'other' })]),
    ).rejects.toMatchObject({ code: 'JOB_IDENTITY_CONFLICT' });

    expect([...hints]).toEqual([]);
    await hints.stop();
  });

  describe.each([
    { title: 'a fork', fork: ({ orm }: Host) => orm.em.fork() },
    {
      title: 'a fork with an event manager of its own',
      fork: ({ orm }: Host) => orm.em.fork({ freshEventManager: true }),
    },
  ])('in savepoints of $title', ({ fork }) => {
    test.each([1, 2, 3])(
      'a listener is notified of a job staged %i levels deep after the outermost commit',
      async depth => {
        const hints = listening(host);
        const heardBefore: number[] = [];
        const nest = async (em: ReturnType<typeof fork>, level: number): Promise<void> => {
          if (level === 0) return void (await host.jobs.stage(em, aSubmission()));
          await em.transactional(inner => nest(inner, level - 1));
          heardBefore.push([...hints].length);
        };

        await fork(host).transactional(outer => nest(outer, depth));

        expect(heardBefore).toEqual(Array.from({ length: depth }, () => 0));
        expect([...hints]).toEqual([due]);
        await hints.stop();
      },
    );

    test('a listener is notified of a job staged in a savepoint after begin() when the transaction commits', async () => {
      const hints = listening(host);
      const em = fork(host);
      await em.begin();
      await em.transactional(inner => host.jobs.stage(inner, aSubmission()));
      const before = [...hints];

      await em.commit();

      expect([before, [...hints]]).toEqual([[], [due]]);
      await hints.stop();
    });
  });

  test.each([
    { title: 'the global EntityManager', run: ({ orm, jobs }: Host) => orm.em.transactional(() => jobs.stage(orm.em, aSubmission())) }, // prettier-ignore
    {
      title: 'a request context',
      run: ({ orm, jobs }: Host) =>
        RequestContext.create(orm.em, () => orm.em.transactional(() => jobs.stage(orm.em, aSubmission()))),
    },
    {
      title: 'one EntityManager in two consecutive transactions',
      run: async ({ orm, jobs }: Host) => {
        const em = orm.em.fork();
        await em.begin();
        await em.transactional(async () => {});
        await em.commit();
        await em.begin();
        await jobs.stage(em, aSubmission());
        await em.commit();
      },
    },
  ])('a listener is notified of a job staged by $title', async ({ run }) => {
    const hints = listening(host);

    await run(host);

    expect([...hints]).toEqual([due]);
    await hints.stop();
  });

  test('a listener is notified of a job staged in a hook of an implicit flush after that flush', async () => {
    const other = await createHost(driver, {
      jobsOptions: { notifications: false },
      subscribers: [{ afterCreate: async ({ em }) => void (await other.jobs.stage(em, aSubmission())) }],
    });
    const hints = listening(other);

    await other.orm.em.fork().persist(anOrder('order-1')).flush();

    expect([...hints]).toEqual([due]);
    await dropOrm(other.orm);
  });

  test('an unsubscribed listener is not notified', async () => {
    const hints = listening(host);
    await hints.stop();

    await host.jobs.submit(aSubmission());

    expect([...hints]).toEqual([]);
  });

  test('a listener that throws is logged, and fails neither the commit, nor submit(), nor the other listeners', async () => {
    const logged: unknown[] = [];
    const log = (fields: object) => {
      logged.push(fields);
      throw new Error('a broken logger');
    };
    const other = await createHost(driver, {
      jobsOptions: { notifications: false, logger: { info: log, warn: log, error: log } },
    });
    const broken = new Error('a broken listener');
    other.jobs.store.subscribe(() => {
      throw broken;
    });
    const hints = listening(other);

    await other.orm.em.fork().transactional(em => other.jobs.stage(em, aSubmission({ id: 'a' })));
    await other.jobs.submit(aSubmission({ id: 'b' }));

    expect([...hints]).toEqual([due, due]);
    expect(logged).toEqual([
      { event: 'hint_listener_failed', error: broken },
      { event: 'hint_listener_failed', error: broken },
    ]);
    expect(await idsIn(other.orm, 'durable_job')).toEqual(['a', 'b']);
    await dropOrm(other.orm);
  });
});

/** The notifications that a listener has received so far. */
function listening({ jobs }: Host): Iterable<StoreHint> & { stop(): Promise<void> } {
  const heard: StoreHint[] = [];
  const stop = jobs.store.subscribe(hint => heard.push(hint));

  return { [Symbol.iterator]: () => heard[Symbol.iterator](), stop };
}
