import { describe, expect, test } from '@jest/globals';
import { defineJob } from '../../../src/index.ts';
import { fail, flow, type Flow } from './flow.ts';
import { randomProgram, type Program } from './random-program.ts';
import { Remark, resetShop, shopRows, shopSchemas, withoutNotices } from './shop-model.ts';
import { forEachDatabase } from './support.ts';

/** `SEEDS=1000` runs more. In seed 70, a second flush would undo a deletion. */
const seeds = [...new Set([...Array(Number(process.env.SEEDS ?? 8)).keys(), 70])];

/** Unlike a workflow, a job may pass the entities of `job.em` to its transaction. */
const plain = defineJob<null>()({ name: 'plain' }) as unknown as typeof flow;

type Transact = (job: Flow, work: Program['work']) => Promise<unknown>;

const stepKinds: Array<[string, Transact]> = [
  ['a step', (job, work) => job.transactionalStep('a', work)],
  ['a page', (job, work) => job.iterate('pages', 0, work)],
];

forEachDatabase(
  world => {
    const storedRows = () => shopRows(world.orm.em.fork()).then(withoutNotices);

    /** Runs the program's transaction without the library. Some programs fail, and must then fail in a job too. */
    async function plainRows(seed: number, isShared: boolean): Promise<string[]> {
      const { load, work } = randomProgram(seed, isShared);
      const em = world.orm.em.fork({ useContext: true });
      await resetShop(em);
      await load(em);

      return (isShared ? em : em.fork()).transactional(work).then(storedRows, storedRows);
    }

    async function expectRows(
      rows: string[],
      { load, work, log }: Program,
      handler: (job: Flow, work: Program['work']) => Promise<unknown>,
      definition = flow,
    ): Promise<void> {
      await resetShop(world.orm.em.fork());
      await world.jobs.submit(definition.create(null));
      await world.drain(
        world.jobs.handler(definition, async job => {
          await load(definition === plain ? job.em : job.em.fork());
          await handler(job, work);
        }),
      );

      const program = log.join(' ');
      expect({ program, rows: await storedRows() }).toEqual({ program, rows });
    }

    async function initialRows(): Promise<string[]> {
      await resetShop(world.orm.em.fork());
      return storedRows();
    }

    describe.each(seeds)('with the random operations of seed %i', seed => {
      test('`job.transactional()` writes what `em.transactional()` writes', async () => {
        await expectRows(
          await plainRows(seed, true),
          randomProgram(seed, true),
          (job, work) => job.transactional(work),
          plain,
        );
      });

      test('a unit of work writes what `em.transactional()` writes', async () => {
        await expectRows(
          await plainRows(seed, false),
          randomProgram(seed, false),
          (_, work) => {
            return world.jobs.unitOfWork.execute(({ em }) => work(em));
          },
          plain,
        );
      });

      describe.each(stepKinds)('%s', (_, transact) => {
        const failing: Transact = (job, work) => transact(job, em => work(em).then(() => fail()));

        test('writes what `em.transactional()` writes, and a later flush adds nothing', async () => {
          await expectRows(await plainRows(seed, false), randomProgram(seed, false), async (job, work) => {
            await transact(job, work);
            await job.em.flush();
          });
        });

        test('that throws leaves nothing for `job.em` to flush', async () => {
          await expectRows(await initialRows(), randomProgram(seed, false), (job, work) => {
            return failing(job, work).catch(() => job.em.flush());
          });
        });

        test('that throws adds nothing to a failure record', async () => {
          const rows = [...(await initialRows()), 'remark 99,1,0'].sort();

          await expectRows(rows, randomProgram(seed, false), async (job, work) => {
            await failing(job, work).catch(() => {
              const fork = job.em.fork();
              fork.create(Remark, { id: 99, amount: 0, cart: 1 });
              return fork.flush();
            });
          });
        });
      });
    });
  },
  {},
  shopSchemas,
);
