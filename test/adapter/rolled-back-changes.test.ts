import { afterAll, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Collection, EntitySchema, type EntityManager } from '@mikro-orm/core';
import { defineJob, jobEntities, Jobs, type JobOf } from '../../src/index.ts';
import { testJobs } from '../../src/testing/index.ts';
import { createOrm, dropOrm, forEachDriver, type TestOrm } from '../support/orm.ts';

class Address {
  city = 'Oslo';
}
class Account {
  id = 1;
  balance = 100;
  exact = '100.00';
  status = 'open';
  notes = ['first'];
  seenAt = new Date(0);
  data = { paid: ['first'], error: '' };
  address = new Address();
  entries = new Collection<Entry>(this);
  tags = new Collection<Tag>(this);
}
class Entry {
  id!: number;
  account!: Account | null;
}
class Tag {
  id!: number;
  accounts = new Collection<Account>(this);
}

const id = { type: 'integer', primary: true, autoincrement: false } as const;
const entities = [
  new EntitySchema<Address>({ class: Address, embeddable: true, properties: { city: { type: 'string' } } }),
  new EntitySchema<Account>({
    class: Account,
    properties: {
      id,
      balance: { type: 'integer' },
      exact: { type: 'decimal', scale: 2 },
      status: { type: 'string' },
      notes: { type: 'string[]' },
      seenAt: { type: 'Date' },
      data: { type: 'json' },
      address: { kind: 'embedded', entity: () => Address },
      entries: { kind: '1:m', entity: () => Entry, mappedBy: 'account' },
      tags: { kind: 'm:n', entity: () => Tag, inversedBy: 'accounts' },
    },
  }),
  new EntitySchema<Entry>({
    class: Entry,
    properties: { id, account: { kind: 'm:1', entity: () => Account, nullable: true } },
  }),
  new EntitySchema<Tag>({
    class: Tag,
    properties: { id, accounts: { kind: 'm:n', entity: () => Account, mappedBy: 'tags' } },
  }),
];

type Change = (account: Account, em: EntityManager) => unknown;
type Program = Partial<Record<'before' | 'inside' | 'caught', Change>>;

const plain = defineJob<object>()({ name: 'deposit' });
const add =
  (amount: number): Change =>
  account =>
    (account.balance += amount);
const set =
  (values: Partial<Account>): Change =>
  account =>
    Object.assign(account, values);
const all =
  (...changes: Change[]): Change =>
  async (account, em) => {
    for (const change of changes) await change(account, em);
  };
const flush: Change = (_, em) => em.flush();
const refresh: Change = (account, em) => em.refresh(account);
const addEntry: Change = account => account.entries.add(Object.assign(new Entry(), { id: 2 }));
const addTag: Change = (account, em) => account.tags.add(em.getReference(Tag, 2));
const failed = set({ status: 'failed' });

const wrong: Array<[string, Program, string]> = [
  ['an update', { inside: add(10), caught: failed }, 'Account balance'],
  ['an update on top of an earlier one', { before: all(add(1), failed), inside: add(10) }, 'Account balance'],
  [
    'an update, in another transaction',
    { inside: add(10), caught: (_, em) => em.transactional(async () => {}) },
    'Account balance',
  ],
  ['an update, after a query', { inside: add(10), caught: (_, em) => em.find(Account, {}) }, 'Account balance'],
  [
    'an update, through a fork',
    { inside: add(10), caught: (account, em) => em.fork().persist(account).flush() },
    'Account balance',
  ],
  ['an amount that was changed again', { inside: add(10), caught: add(-1) }, 'Account balance'],
  ['a flushed amount that was changed again', { inside: all(add(10), flush), caught: add(-1) }, 'Account balance'],
  [
    'a decimal that was changed again',
    { inside: set({ exact: '110.00' }), caught: set({ exact: '109.00' }) },
    'Account exact',
  ],
  [
    'a text that was extended again',
    { inside: set({ status: 'open, paid' }), caught: set({ status: 'open, paid, failed' }) },
    'Account status',
  ],
  [
    'a part of a JSON value',
    { inside: ({ data }) => data.paid.push('second'), caught: ({ data }) => (data.error = 'busy') },
    'Account data',
  ],
  [
    'an array that was extended again',
    { inside: ({ notes }) => notes.push('paid'), caught: ({ notes }) => notes.push('failed') },
    'Account notes',
  ],
  ['an embeddable', { inside: ({ address }) => (address.city = 'Rome') }, 'Account address_city'],
  ['a new item of a collection', { inside: addEntry }, 'Entry '],
  [
    'a new entity that refers to a loaded one',
    { inside: (account, em) => em.create(Entry, { id: 2, account }) },
    'Entry ',
  ],
  ['a removed item', { inside: ({ entries }) => entries.remove(entries[0]!) }, 'Entry account'],
  ['an added link', { inside: addTag }, 'Account tags'],
  ['removed links', { inside: ({ tags }) => tags.removeAll() }, 'Account tags'],
];

const right: Array<[string, Program]> = [
  ['changes from before the call', { before: all(add(1), addEntry, addTag) }],
  ['changes from after the call', { caught: all(add(1), addEntry, addTag) }],
  [
    'other values',
    {
      inside: set({ status: 'paid', seenAt: new Date(1000) }),
      caught: set({ status: 'failed', seenAt: new Date(2000) }),
    },
  ],
  [
    'another value in JSON',
    { inside: ({ data }) => (data.error = 'none'), caught: ({ data }) => (data.error = 'busy') },
  ],
  [
    'a manual undo',
    { before: add(1), inside: all(add(10), addTag), caught: all(add(-10), ({ tags }) => tags.remove(tags[1]!)) },
  ],
  [
    'an entity that a query has refreshed',
    {
      inside: add(10),
      caught: all((_, em) => em.findOne(Account, 1, { refresh: true, flushMode: 'commit' }), add(-1)),
    },
  ],
  [
    'a flushed value that a query has reloaded',
    { inside: all(add(10), flush), caught: all((_, em) => em.find(Account, {}), add(-1)) },
  ],
  ['a refreshed entity', { inside: add(10), caught: all(refresh, add(-1)) }],
  [
    'a value that the callback only refreshed',
    { before: (_, em) => em.nativeUpdate(Account, 1, { balance: 5 }), inside: refresh, caught: add(-1) },
  ],
  [
    'an entity whose relations the callback only loaded',
    { inside: (_, em) => em.find(Tag, {}, { populate: ['accounts'] }), caught: all(failed, addTag) },
  ],
];

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs;
  let warnings: Array<{ event: string; message?: string; entity?: string; properties?: string[] }> = [];

  beforeAll(async () => {
    orm = await createOrm(driver, [...entities, ...jobEntities]);
    const warn = (fields: { event: string }, message?: string) => {
      if (fields.event !== 'attempt_settled') warnings.push({ ...fields, message });
    };
    jobs = new Jobs({ orm, logger: { info: () => {}, warn, error: warn } });
  });
  beforeEach(async () => {
    const em = orm.em.fork();
    for (const table of ['durable_job_attempt', 'durable_job', 'account_tags', 'entry', 'tag', 'account']) {
      await em.execute(`delete from ${table}`);
    }
    const account = new Account();
    em.create(Entry, { id: 1, account });
    account.tags.add(em.create(Tag, { id: 1 }));
    em.create(Tag, { id: 2 });
    await em.flush();
    warnings = [];
  });
  afterAll(() => dropOrm(orm));

  const load = (em: EntityManager) => em.findOneOrFail(Account, 1, { populate: ['entries', 'tags'] });

  async function run(handle: (job: JobOf<typeof plain>) => Promise<void>, definition = plain, em?: EntityManager) {
    await jobs.stageAndFlush(em ?? orm.em.fork(), definition.create({}, { id: 'a' }));
    return testJobs(jobs).drain({ em, handlers: [jobs.handler(definition, handle)] });
  }

  function handlerOf({ before, inside, caught }: Program) {
    return async (job: JobOf<typeof plain>) => {
      const account = await load(job.em);
      await before?.(account, job.em);
      try {
        await job.transactional(async em => {
          await inside?.(account, em);
          throw new Error('busy');
        });
      } catch (error) {
        await caught?.(account, job.em);
        await job.em.flush();
        throw error;
      }
    };
  }

  test.each(wrong)('a flush after a failed job.transactional() warns of %s', async (_, program, subject) => {
    await run(handlerOf(program));

    expect(warnings.map(({ entity, properties }) => `${entity} ${properties?.join()}`)).toEqual([subject]);
  });

  test.each(right)('a flush after a failed job.transactional() accepts %s', async (_, program) => {
    const { errors } = await run(handlerOf(program));

    expect(String(errors[0]?.error)).toBe('Error: busy');
    expect(warnings).toEqual([]);
  });

  test.each([{}, { timeout: '1h' }] as const)(
    'the warning names the job, and the flush still writes (%j)',
    async options => {
      await run(handlerOf({ inside: add(10) }), defineJob<object>()({ name: 'deposit', ...options }) as never);

      expect(warnings).toMatchObject([{ event: 'repeated_changes', id: 'a', name: 'deposit', attempt: 1 }]);
      expect(warnings[0]!.message).toMatch(/Account \(balance\).*job\.em\.clear\(\)/);
      expect((await load(orm.em.fork())).balance).toBe(110);
    },
  );

  test("a drain in the test's transaction warns too", async () => {
    await orm.em.fork().transactional(em => run(handlerOf({ inside: add(10) }), plain, em));

    expect(warnings).toMatchObject([{ entity: 'Account' }]);
  });

  test('the advice of the warning records only the failure', async () => {
    await run(
      handlerOf({
        inside: all(add(10), addEntry, addTag),
        caught: async (_, em) => (em.clear(), failed(await load(em), em)),
      }),
    );

    const { balance, status, entries, tags } = await load(orm.em.fork());
    expect([balance, status, entries.length, tags.length, warnings]).toEqual([100, 'failed', 1, 1, []]);
  });

  test.each(['before', 'flushed', 'inside'])(
    'a remove() is written by either advice of unflushed_work: %s',
    async where => {
      await run(async job => {
        const entry = await job.em.findOneOrFail(Entry, 1);
        if (where !== 'inside') job.em.remove(entry);
        if (where === 'flushed') await job.em.flush();
        await job.transactional(async () => void (where === 'inside' && job.em.remove(entry)));
      });

      const advice = { event: 'unflushed_work', message: expect.stringContaining('inside the callback') };
      expect(warnings).toMatchObject(where === 'before' ? [advice] : []);
      expect(await orm.em.fork().count(Entry)).toBe(where === 'before' ? 1 : 0);
    },
  );
});
