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

const reload: Change = (_, em) => em.findOne(Account, 1, { refresh: true, flushMode: 'commit' });
const logEntry: Change = (account, em) => em.create(Entry, { id: 2, account });

// prettier-ignore
const wrong: Array<[string, Program, entity: string]> = [
  ['an update', { inside: add(10), caught: failed }, 'Account'],
  ['an update from before the call', { before: add(1) }, 'Account'],
  ['an update, in another transaction', { inside: add(10), caught: (_, em) => em.transactional(async () => {}) }, 'Account'],
  ['an update, after a query', { inside: add(10), caught: (_, em) => em.find(Account, {}) }, 'Account'],
  ['an update, through a fork', { inside: add(10), caught: (account, em) => em.fork().persist(account).flush() }, 'Account'],
  ['an update, beside a new row', { inside: add(10), caught: logEntry }, 'Account'],
  ['an update, after a refresh of other fields', { inside: add(10), caught: (account, em) => em.refresh(account, { fields: ['status'] }).then(() => add(10)(account, em)) }, 'Account'],
  ['a flushed amount that was changed again', { inside: all(add(10), flush), caught: add(-1) }, 'Account'],
  ['an embeddable', { inside: ({ address }) => (address.city = 'Rome') }, 'Account'],
  ['a new item of a collection', { inside: addEntry }, 'Entry'],
  ['a new entity that refers to a loaded one', { inside: logEntry }, 'Entry'],
  ['a removed item', { inside: ({ entries }) => entries.remove(entries[0]!) }, 'Entry'],
  ['an added link', { inside: addTag }, '(Account|Tag)'],
  ['removed links', { inside: ({ tags }) => tags.removeAll() }, '(Account|Tag)'],
];

const unchanged = { balance: 100, status: 'open', entries: 1, tags: 1 };

// prettier-ignore
const right: Array<[string, Program, Partial<typeof unchanged>]> = [
  ['nothing to write', {}, {}],
  ['an entity that is loaded after `clear()`', { inside: all(add(10), addEntry, addTag), caught: async (_, em) => (em.clear(), failed(await load(em), em)) }, { status: 'failed' }],
  ['a refreshed entity', { inside: add(10), caught: all(refresh, add(-1)) }, { balance: 99 }],
  ['a refreshed entity that the callback had flushed', { inside: all(add(10), flush), caught: all(refresh, add(-1)) }, { balance: 99 }],
  ['a link of a refreshed entity', { inside: add(10), caught: all(refresh, addTag) }, { tags: 2 }],
  ['an entity that a query has refreshed', { inside: add(10), caught: all(reload, add(-1)) }, { balance: 99 }],
  ['a new row that refers to an unchanged entity', { caught: logEntry }, { entries: 2 }],
  ['a new row from `insert()`', { inside: add(10), caught: (_, em) => em.fork().insert(Entry, { id: 2, account: 1 }).then(() => em.clear()) }, { entries: 2 }],
];

const load = (em: EntityManager) => em.findOneOrFail(Account, 1, { populate: ['entries', 'tags'] });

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

  async function stored() {
    const { balance, status, entries, tags } = await load(orm.em.fork());
    return { balance, status, entries: entries.length, tags: tags.length };
  }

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

  test.each(wrong)('a flush after a failed job.transactional() refuses %s', async (_, program, entity) => {
    const { errors } = await run(handlerOf(program));

    expect(errors[0]?.error).toMatchObject({
      code: 'PERMANENT',
      message: expect.stringMatching(`entity ${entity} .*job.em.clear`),
      cause: { message: 'busy' },
    });
    expect([(await jobs.get('a'))?.state, await stored()]).toEqual(['failed', unchanged]);
  });

  test.each(right)('a flush after a failed job.transactional() accepts %s', async (_, program, written) => {
    const { errors } = await run(handlerOf(program));

    expect(String(errors[0]?.error)).toBe('Error: busy');
    expect([(await jobs.get('a'))?.state, await stored()]).toEqual(['queued', { ...unchanged, ...written }]);
  });

  test('a job is retried if its handler catches the refusal, and rethrows the first error', async () => {
    await run(async job => {
      const account = await load(job.em);
      await job
        .transactional(() => ((account.balance += 10), Promise.reject(new Error('busy'))))
        .finally(() => job.em.flush().catch(() => {}));
    });

    expect([(await jobs.get('a'))?.state, await stored()]).toEqual(['queued', unchanged]);
  });

  test("a drain in the test's transaction refuses the flush too", async () => {
    const { errors } = await orm.em.fork().transactional(em => run(handlerOf({ inside: add(10) }), plain, em));

    expect([errors[0]?.error, await stored()]).toMatchObject([{ code: 'PERMANENT' }, unchanged]);
  });

  test.each(['before', 'flushed', 'inside'])('a remove() is written once: %s', async where => {
    await run(async job => {
      const entry = await job.em.findOneOrFail(Entry, 1);
      if (where !== 'inside') job.em.remove(entry);
      if (where === 'flushed') await job.em.flush();
      await job.transactional(async () => void (where === 'inside' && job.em.remove(entry)));
    });

    expect([warnings, await orm.em.fork().count(Entry)]).toEqual([[], 0]);
  });
});
