import { beforeAll, describe, expect, test } from '@jest/globals';
import { AsyncLocalStorage } from 'node:async_hooks';
import { z } from 'zod';
import { defineJob, defineMessage, Job, type Jobs, type Message, type Unit } from '../../src/index.ts';
import { untilBlocked } from '../support/lock-waits.ts';
import { forEachDriver } from '../support/orm.ts';
import { forSeeds } from '../support/property.ts';
import { fail, ignorePlanned, plainJob, useApplication, workflow } from './application.ts';
import { aMessage, outboxOf, Payment, stored, type Em } from './world.ts';
import { followTenants } from '../adapter/tables/schemas.ts';

const book = defineJob()({ name: 'book', limit: { key: () => 'account', ordered: true } });
const paid = defineMessage()({ name: 'paid', key: () => 'account', subscribers: [book] });
const noted = defineMessage()({ name: 'noted', local: true, subscribers: [book] });
const placed = defineMessage()({ name: 'placed', key: null, subscribers: [plainJob, workflow] });
const traceParent = (digit: string) => `00-${digit.repeat(32)}-${digit.repeat(16)}-01`;

forEachDriver(driver => {
  const statements: string[] = [];
  const app = useApplication(driver, { debug: ['query'], logger: line => statements.push(line) });
  const traces = new AsyncLocalStorage<{ traceParent: string; baggage: string }>();
  let jobs: Jobs<Em>;

  beforeAll(() => {
    jobs = app.jobs({ trace: () => traces.getStore(), notifications: false });
  });

  const execute = (work: (unit: Unit<Em>) => unknown) => jobs.unitOfWork.execute(async unit => work(unit));
  const jobsInOrder = () => app.em.fork().find(Job, {}, { orderBy: { createdAt: 'asc' } });
  const rows = async () => ({ outbox: (await stored(app)).outbox, jobs: (await jobsInOrder()).map(({ id }) => id) });
  const nothing = { outbox: [], jobs: [] };

  type Add = (...message: Parameters<Unit<Em>['outbox']['add']>) => unknown;
  describe.each<[string, (work: (add: Add) => unknown) => Promise<unknown>]>([
    ['unit.outbox.add()', work => execute(unit => work((...given) => unit.outbox.add(...given)))],
    ['jobs.outbox.add()', work => app.em.fork().transactional(em => work((...given) => jobs.outbox.add(em, ...given)))],
    [
      'jobs.outbox.addAndFlush() in a transaction',
      work => app.em.fork().transactional(em => work((...given) => jobs.outbox.addAndFlush(em, ...given))),
    ],
  ])('%s', (call, transaction) => {
    const message = placed.create({ order: 1 }, { id: 'm', scope: 'acme' });
    const everything = { outbox: ['m'], jobs: ['m:plain', 'm:workflow'] };

    test("commits the message with its subscribers' jobs", async () => {
      await transaction(add => add(message));

      expect(await rows()).toEqual(everything);
      expect(await jobs.scope('acme').get('m:workflow')).toMatchObject({
        state: 'queued',
        metadata: { messageId: 'm', messageName: 'placed' },
      });
    });

    test("commits both if it isn't awaited", async () => {
      await transaction(add => void add(message));

      expect(await rows()).toEqual(everything);
    });

    test('rolls back the message and its subscribers', async () => {
      await transaction(add => Promise.resolve(add(message)).then(fail)).catch(ignorePlanned);

      expect(await rows()).toEqual(nothing);
    });

    test('ignores a repeated message, also with a generated id', async () => {
      const generated = placed.create({});
      const twice = (add: Add) => Promise.all([message, generated, message, generated].map(each => add(each)));
      await transaction(twice);
      await transaction(twice);

      expect(Object.values(await rows()).map(({ length }) => length)).toEqual([2, 4]);
    });

    test('refuses another message with a stored id', async () => {
      await transaction(add => add(message));
      const other = placed.create({ order: 2 }, { id: 'm', scope: 'acme' });

      // A unit inserts the jobs first, because the row shares its last statement with the receipt.
      const code = call.startsWith('unit') ? 'JOB_IDENTITY_CONFLICT' : 'MESSAGE_CONTRACT';
      await expect(transaction(add => add(other))).rejects.toMatchObject({ code });
    });

    test('writes no outbox row for a local message', async () => {
      await transaction(add => add(noted.create({}, { id: 'm' })));

      expect(await rows()).toEqual({ outbox: [], jobs: ['m:book'] });
    });

    test('names a subscriber that refuses the payload, before any insert', async () => {
      const strict = defineJob({ name: 'strict', schema: z.object({ email: z.email() }) });
      const joined = defineMessage<{ email: string }>()({ name: 'joined', key: null, subscribers: [book, strict] });
      statements.length = 0;

      await expect(transaction(add => add(joined.create({ email: '' })))).rejects.toMatchObject({
        code: 'INVALID_SUBMISSION',
        message: expect.stringMatching(/'strict' refuses the message 'joined'.*email/),
      });
      expect(statements.join()).not.toContain('insert');
    });

    test("gives each job its message's trace", async () => {
      const inTrace = (digit: string, work: () => unknown) =>
        traces.run({ traceParent: traceParent(digit), baggage: `tenant=${digit}` }, work);
      await inTrace('1', () =>
        transaction(async add => {
          await inTrace('2', () => add(paid.create({}, { id: 'm' })));
          await inTrace('3', () => add(noted.create({})));
          await add(paid.create({}), { traceParent: traceParent('4') });
        }),
      );
      const seen: unknown[] = [];
      await jobs.executor({ handlers: [jobs.handler(book, job => void seen.push(job.trace))] }).runUntilIdle();
      await app.sql('delete from durable_job_attempt');

      expect((await outboxOf(app, 'm')).traceParent).toBe(traceParent('2'));
      expect(seen).toEqual([
        { traceParent: traceParent('2'), baggage: 'tenant=2' },
        { traceParent: traceParent('3'), baggage: 'tenant=3' },
        { traceParent: traceParent('4') },
      ]);
    });

    test('sends as many statements as `stage()` and a plain message', async () => {
      const count = async (work: (add: Add) => unknown) => {
        statements.length = 0;
        await transaction(work);
        return statements.length;
      };
      const typed = await count(add => add(paid.create({})));
      const byHand = await count(add => jobs.stage(app.em, book.create({})).then(() => add(aMessage(), { key: 'k' })));

      expect(typed).toBeGreaterThan(2);
      expect(typed).toBe(byHand);
    });
  });

  describe('a caller that catches a conflict and commits', () => {
    const caught = (...messages: Message[]) =>
      app.em.fork().transactional(em => jobs.outbox.addAndFlush(em, messages).catch(({ code }) => code));

    test("sends no message whose subscriber's job was refused", async () => {
      await jobs.submit(plainJob.create({ other: true }, { id: 'm:plain' }));

      expect(await caught(placed.create({}, { id: 'm' }))).toBe('JOB_IDENTITY_CONFLICT');
      expect((await rows()).outbox).toEqual([]);
    });

    test('stores no message of the list, and keeps the stored ones', async () => {
      await caught(aMessage({ id: 'b' }), aMessage({ id: 'c' }));
      const list = [
        paid.create({}, { id: 'a' }),
        aMessage({ id: 'd' }),
        aMessage({ id: 'b' }),
        placed.create({}, { id: 'c' }),
      ];

      expect(await caught(...list)).toBe('MESSAGE_CONTRACT');
      expect(await rows()).toEqual({ outbox: ['b', 'c'], jobs: [] });
    });
  });

  describe('`addAndFlush()` outside a transaction', () => {
    const withPayment = (id = 'p') => app.em.fork().persist(new Payment(id));

    test('commits the changes with the messages, which it creates after the inserts', async () => {
      statements.length = 0;
      await jobs.outbox.addAndFlush(withPayment(), () => {
        expect(statements.join()).toMatch(/insert into .payment/);
        return [paid.create({}, { id: 'b' }), aMessage({ id: 'plain' }), paid.create({}, { id: 'a' })];
      });

      expect(await rows()).toEqual({ outbox: ['b', 'plain', 'a'], jobs: ['b:book', 'a:book'] });
      expect(await app.amounts()).toBe('p1 x0 y0');
    });

    test('needs no pending change, and takes the options of `add()`', async () => {
      await jobs.outbox.addAndFlush(app.em.fork(), paid.create({}, { id: 'm' }), { destination: 'billing' });

      expect((await outboxOf(app, 'm')).destination).toBe('billing');
    });

    test.each<[string, string, unknown]>([
      ['the flush fails', 'x', paid.create({})],
      ['the function throws', 'p', () => paid.create(undefined)],
      ['the function is async', 'p', async () => paid.create({})],
      ['the function returns a promise', 'p', fail],
      ['the function returns nothing', 'p', () => {}],
      ['the list has a job', 'p', [paid.create({}), book.create({})]],
      ['two messages have one id', 'p', [aMessage(), aMessage({ content: 'other' })]],
    ])('stores nothing if %s', async (_, id, messages) => {
      await expect(jobs.outbox.addAndFlush(withPayment(id), messages as Message)).rejects.toThrow(
        /message|unique|duplicate/i,
      );

      expect([await rows(), await app.amounts()]).toEqual([nothing, 'x0 y0']);
    });

    test('is named by the calls that refuse its use', async () => {
      const message = noted.create({});

      await expect(jobs.outbox.add(app.em.fork(), message)).rejects.toThrow('outbox.addAndFlush(');
      await expect(jobs.stageAndFlush(app.em.fork(), message as never)).rejects.toThrow('outbox.addAndFlush(');
      await expect(jobs.submit(message as never)).rejects.toThrow('outbox.addAndFlush(');
    });
  });

  describe('in a unit', () => {
    test('subscribers follow their savepoints, and keep the order of all calls for their key', async () => {
      await forSeeds(30, async random => {
        await app.reset();
        const expected = { outbox: [] as string[], jobs: [] as string[] };
        let nextId = 999;
        const run = async (unit: Unit<Em>, depth: number, isKept: boolean) => {
          for (const isNested of random.array(1, 5, () => depth < 3 && random.chance(0.3))) {
            if (isNested) {
              const isReleased = random.chance(0.5);
              const work = () => run(unit, depth + 1, isKept && isReleased).then(isReleased ? null : fail);
              await app.em.transactional(work).catch(ignorePlanned);
              continue;
            }

            const message = random.oneOf([paid, noted]).create({}, { id: String(nextId--) });
            const call = random.oneOf(['buffered', 'buffered', 'direct', 'stage']);
            if (call === 'buffered') unit.outbox.add(message);
            if (call === 'direct') await jobs.outbox.add(app.em, message);
            if (call === 'stage') await unit.stage(book.create({}, { id: `${message.id}:book` }));
            if (isKept) expected.jobs.push(`${message.id}:book`);
            if (isKept && call !== 'stage' && message.name === 'paid') expected.outbox.push(message.id);
          }
        };
        await execute(unit => run(unit, 0, true));

        expect(await rows()).toEqual(expected);
      });
    });

    test('`stage()` returns only its own job when it inserts subscribers first', async () => {
      const results = await execute(unit => {
        unit.outbox.add(noted.create({}));
        return unit.stage([book.create({}, { id: 'own' })]);
      });

      expect(results).toMatchObject([{ job: { id: 'own' } }]);
    });

    test('concurrent `stage()` calls insert each subscriber once, in the order of the calls', async () => {
      const count = async (isConcurrent: boolean) => {
        await app.reset();
        statements.length = 0;
        await execute(async ({ outbox, stage }) => {
          for (const id of ['c', 'b', 'a']) {
            outbox.add(noted.create({}, { id }));
            const staged = stage(book.create({}, { id }));
            if (!isConcurrent) await staged;
          }
        });
        return statements.length;
      };

      expect(await count(false)).toBe(await count(true));
      expect((await rows()).jobs).toEqual(['c:book', 'c', 'b:book', 'b', 'a:book', 'a']);
    });

    test('a hook of the final flush can add a message', async () => {
      await execute(({ em, outbox }) => {
        em.getEventManager().registerSubscriber({ afterCreate: () => outbox.add(paid.create({}, { id: 'm' })) });
        em.persist(new Payment('p'));
      });

      expect(await rows()).toEqual({ outbox: ['m'], jobs: ['m:book'] });
    });

    test('subscribers are announced after the commit', async () => {
      const events: string[] = [];
      const unsubscribe = jobs.events.subscribe(({ event }) => void events.push(event));
      await execute(unit => unit.outbox.add(placed.create({})));
      unsubscribe();

      expect(events).toEqual(['job_staged', 'job_staged']);
    });

    if (driver !== 'sqlite') {
      test("the row lock of the final flush orders the subscribers' jobs", async () => {
        const first = app.em.fork();
        await first.begin();
        await first.nativeUpdate(Payment, { id: 'x' }, { amount: 1 });
        const second = execute(async ({ em, outbox }) => {
          (await em.findOneOrFail(Payment, { id: 'x' })).amount = 2;
          outbox.add(paid.create({}, { id: 'second' }));
        });
        await untilBlocked(app.orm);
        await jobs.outbox.add(first, paid.create({}, { id: 'first' }));
        await first.commit();
        await second;

        expect(await rows()).toEqual({ outbox: ['first', 'second'], jobs: ['first:book', 'second:book'] });
      });
    }

    if (driver === 'postgresql') {
      test('a job goes to the schema that was selected when its message was added', async () => {
        followTenants(app.orm);
        await app.sql('create schema x; create table x.durable_job (like durable_job including all)');
        await execute(async ({ em, outbox }) => {
          outbox.add(noted.create({}, { id: 'shared' }));
          await em.transactional(nested => {
            nested.schema = 'x';
            outbox.add(noted.create({}, { id: 'nested' }));
          });
          em.schema = 'x';
          outbox.add(noted.create({}, { id: 'own' }));
        });

        expect((await rows()).jobs).toEqual(['shared:book']);
        expect(await app.sql('select id from x.durable_job order by id')).toEqual([
          { id: 'nested:book' },
          { id: 'own:book' },
        ]);
      });
    }
  });
});
