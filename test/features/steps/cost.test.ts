import { expect, test } from '@jest/globals';
import { defineWorkflow, type JobOf } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { forEachDatabase, type Em } from './support.ts';

const workflow = defineWorkflow<null>()({ name: 'cost', steps: ['a'] });

type Step = (job: JobOf<typeof workflow, Em>, name: `a:${number}`) => Promise<unknown>;

const read = async (em: Em) => void (await em.findOneOrFail(Note, 'n'));
const change = async (em: Em) => void ((await em.findOneOrFail(Note, 'n')).text += '+');
const statements: string[] = [];

forEachDatabase(
  world => {
    // On SQLite a lone write has a `begin` and a `commit`. MySQL also locks the job, and restores the session.
    const checkpoint = { postgresql: 1, sqlite: 3, mysql: 5, mariadb: 5 }[world.driver!];

    test.each<[string, number, Step]>([
      ['is empty', 0, (job, name) => job.step(name, () => 1)],
      ['has its own attempts', 0, (job, name) => job.step(name, () => 1, { maxAttempts: 3 })],
      ['only reads', 1, (job, name) => job.step(name, () => read(job.em))],
    ])('a step that %s adds only its checkpoint, which is one statement on PostgreSQL', async (_, own, step) => {
      expect(await statementsOf(step)).toBe(own + checkpoint);
    });

    const database = world.driver === 'mariadb' ? 'mysql' : world.driver!;

    test.each<[string, Record<typeof database, number>, Step]>([
      [
        'a plain step that changes a row',
        { postgresql: 5, sqlite: 6, mysql: 6 },
        (job, name) => job.step(name, () => change(job.em)),
      ],
      [
        'a plain step that flushes',
        { postgresql: 5, sqlite: 7, mysql: 9 },
        (job, name) => job.step(name, () => change(job.em).then(() => job.em.flush())),
      ],
      [
        'an empty transactional step',
        { postgresql: 3, sqlite: 4, mysql: 4 },
        (job, name) => job.transactionalStep(name, async () => {}),
      ],
      [
        'a transactional step that changes a row',
        { postgresql: 5, sqlite: 6, mysql: 6 },
        (job, name) => job.transactionalStep(name, change),
      ],
      [
        'an iteration',
        { postgresql: 15, sqlite: 18, mysql: 22 },
        (job, name) => job.iterate(name, 1, (em, n) => change(em).then(() => (n < 3 ? n + 1 : null))),
      ],
    ])('%s stays within its number of statements', async (_, limits, step) => {
      expect(await statementsOf(step)).toBeLessThanOrEqual(limits[database]);
    });

    /** Leaves out the first step, which also reads the job's checkpoints. */
    async function statementsOf(step: Step): Promise<number> {
      let sent: string[] = [];
      await world.orm.em.fork().upsert(Note, { id: 'n', text: '' });
      await world.jobs.submit(workflow.create(null));
      const handler = world.jobs.handler(workflow, async job => {
        await step(job, 'a:0');
        statements.length = 0;
        for (const n of [1, 2, 3]) await step(job, `a:${n}`);
        sent = statements.filter(text => !/\b(pragma|set transaction)/i.test(text));
      });

      expect((await world.drain(handler)).errors).toEqual([]);
      expect(sent).not.toEqual([]);
      return sent.length / 3;
    }
  },
  { file: true, debug: ['query'], colors: false, logger: text => void statements.push(text) },
);
