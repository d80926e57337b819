import { beforeEach, describe, expect, test } from '@jest/globals';
import { ChangeSetType, Collection, EntitySchema, type EventSubscriber, type UnitOfWork } from '@mikro-orm/core';
import { defineJob, defineWorkflow } from '../../../src/index.ts';
import { fail, hour, ignore, type Flow } from './flow.ts';
import { forEachDatabase, type Em } from './support.ts';

class Folder {
  id!: number;
  /** A count instead of a date, so that a second soft delete shows. */
  deletions = 0;
  visits = 0;
  papers = new Collection<Paper>(this);
}

class Paper {
  id!: number;
  deletions = 0;
  folder?: Folder;
}

const columns = () => ({ id: { type: 'integer', primary: true }, deletions: { type: 'integer' } }) as const;
const schemas = [
  new EntitySchema<Folder>({
    class: Folder,
    properties: {
      ...columns(),
      visits: { type: 'integer' },
      papers: { kind: '1:m', entity: () => Paper, mappedBy: 'folder', orphanRemoval: true },
    },
  }),
  new EntitySchema<Paper>({
    class: Paper,
    properties: { ...columns(), folder: { kind: 'm:1', entity: () => Folder, nullable: true } },
  }),
];

const deletionsIn = (uow: UnitOfWork) => uow.getChangeSets().filter(({ type }) => type === ChangeSetType.DELETE);

function cancelRemovals(uow: UnitOfWork): Paper[] {
  const removed = new Set([...uow.getRemoveStack(), ...uow.getOrphanRemoveStack()]);
  for (const entity of removed) {
    if (entity instanceof Folder) entity.papers.getItems(false).forEach(paper => removed.add(paper));
  }
  [uow.getRemoveStack(), uow.getOrphanRemoveStack()].forEach(stack => stack.clear());

  return [...removed] as Paper[];
}

const recipes: Record<string, EventSubscriber> = {
  'edits the change set': {
    onFlush({ uow }) {
      for (const changeSet of deletionsIn(uow)) {
        changeSet.type = ChangeSetType.UPDATE;
        changeSet.payload.deletions = ++(changeSet.entity as Paper).deletions;
      }
    },
  },
  'recomputes the change set': {
    onFlush({ uow }) {
      for (const changeSet of deletionsIn(uow)) {
        changeSet.type = ChangeSetType.UPDATE;
        (changeSet.entity as Paper).deletions++;
        uow.recomputeSingleChangeSet(changeSet.entity);
      }
    },
  },
  'persists the entity before the flush': {
    beforeFlush: ({ em, uow }) => cancelRemovals(uow).forEach(entity => (entity.deletions++, em.persist(entity))),
  },
  'updates the row before the flush': {
    async beforeFlush({ em, uow }) {
      for (const { id, constructor } of cancelRemovals(uow)) {
        await (em as Em).execute(
          `update ${constructor.name.toLowerCase()} set deletions = deletions + 1 where id = ${id}`,
        );
      }
    },
  },
};

const load = (em: Em, id = 1) => em.findOneOrFail(Folder, id, { populate: ['papers'] });
const visit = async (em: Em) => void (await load(em, 2)).visits++;
const remove = async (em: Em) => void em.remove(await em.findOneOrFail(Paper, 1));
const orphan = async (em: Em) => void (await load(em)).papers.remove(paper => paper.id === 1);
const nothing = async () => {};

const removals: Array<[title: string, remove: (em: Em) => Promise<unknown>, deleted: string[]]> = [
  ['remove()', remove, ['paper 1']],
  ['an orphan', orphan, ['paper 1']],
  ['a cascade', async em => em.remove(await load(em)), ['folder 1', 'paper 1', 'paper 2']],
  ['remove() before em.transactional()', em => remove(em).then(() => em.transactional(nothing)), ['paper 1']],
  ['an orphan before em.transactional()', em => orphan(em).then(() => em.transactional(nothing)), ['paper 1']],
  ['an orphan inside em.transactional()', em => load(em).then(() => em.transactional(orphan)), ['paper 1']],
];

let recipe: EventSubscriber;
const subscriber: EventSubscriber = {
  beforeFlush: flush => recipe.beforeFlush?.(flush),
  onFlush: flush => recipe.onFlush?.(flush),
};

forEachDatabase(
  world => {
    const options = { name: 'tidy', steps: ['a', 'b', 'c'], maxAttempts: 2 };
    const workflow = defineWorkflow<null>()(options);
    const withoutSteps = defineJob<null>()({ name: 'tidy' }) as typeof workflow;

    beforeEach(async () => {
      const em = world.orm.em.fork();
      for (const table of ['paper', 'folder']) await em.execute(`delete from ${table}`);
      await em.execute('insert into folder (id, deletions, visits) values (1, 0, 0), (2, 0, 0)');
      await em.execute('insert into paper (id, deletions, folder_id) values (1, 0, 1), (2, 0, 1)');
    });

    async function run(definition: typeof workflow, handle: (job: Flow) => Promise<unknown>) {
      await world.jobs.submit(definition.create(null, { id: 'j' }));
      const handler = world.jobs.handler(definition, async job => void (await handle(job as never)));
      while ((await world.drain(handler)).nextDueAt !== null) world.clock.advance(hour);

      const em = world.orm.em.fork();
      const rows = [...(await em.find(Folder, {})), ...(await em.find(Paper, {}))];
      const deleted = rows.flatMap(row =>
        Array<string>(row.deletions).fill(`${row.constructor.name.toLowerCase()} ${row.id}`),
      );

      return {
        state: await world.stateOf('j'),
        deleted: deleted.sort(),
        visits: (await load(em, 2)).visits,
        troubles: world.log.troubles,
      };
    }

    const once = { state: 'succeeded', deleted: ['paper 1'], visits: 1, troubles: [] };

    describe.each(Object.keys(recipes))('with a subscriber that %s', name => {
      beforeEach(() => void (recipe = recipes[name]!));

      describe('a step soft-deletes once, and the next step is stored with its write', () => {
        test.each(removals)('after %s', async (_, removal, deleted) => {
          const outcome = await run(workflow, async job => {
            await job.step('a', async () => void (await removal(job.em)));
            await job.step('b', () => visit(job.em));
            if (job.attempt === 1) fail();
          });

          expect(outcome).toEqual({ ...once, deleted });
        });
      });

      test.each<[string, (job: Flow) => Promise<unknown>]>([
        ['job.transactional()', job => job.transactional(visit)],
        ['em.transactional()', job => job.em.transactional(visit)],
        [
          'a flush after a transaction that cleared it',
          job => job.em.transactional(em => (em.clear(), visit(em))).then(() => job.em.flush()),
        ],
      ])('a job without steps succeeds with an orphan that is written by %s', async (_, write) => {
        expect(await run(withoutSteps, job => orphan(job.em).then(() => write(job)))).toEqual(once);
      });

      test('a job without steps commits an earlier remove() with job.transactional()', async () => {
        const outcome = await run(withoutSteps, job => remove(job.em).then(() => job.transactional(visit)));

        expect(outcome).toEqual({ ...once, deleted: ['paper 1'] });
      });
    });

    test('an orphan stays pending if its soft delete is rolled back', async () => {
      recipe = recipes['updates the row before the flush']!;
      const outcome = await run(withoutSteps, async job => {
        await orphan(job.em);
        await job.em.transactional(em => em.flush().then(() => fail())).catch(ignore);
        await job.transactional(visit);
      });

      expect(outcome).toEqual(once);
    });
  },
  { subscribers: [subscriber] },
  schemas,
);
