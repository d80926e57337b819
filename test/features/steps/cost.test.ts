import { expect, test } from '@jest/globals';
import { defineJob, defineWorkflow, type JobOf } from '../../../src/index.ts';
import { Note } from '../../executor/support/note.entity.ts';
import { forEachDatabase, type Em } from './support.ts';

const shared = defineJob<null>()({ name: 'cost', steps: ['a'] });
const isolated = defineWorkflow<null>()({ name: 'cost', steps: ['a'] });

type Step = (job: JobOf<typeof isolated, Em>, name: `a:${number}`) => Promise<unknown>;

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
    ])(
      'an isolated step that %s adds only its checkpoint, which is one statement on PostgreSQL',
      async (_, own, step) => {
        expect(await statementsOf(isolated, step)).toBe(own + checkpoint);
      },
    );

    test.each<[string, Step]>([
      ['a plain step that changes a row', (job, name) => job.step(name, () => change(job.em))],
      ['a plain step that flushes', (job, name) => job.step(name, () => change(job.em).then(() => job.em.flush()))],
      ['an empty transactional step', (job, name) => job.transactionalStep(name, async () => {})],
      ['a transactional step that changes a row', (job, name) => job.transactionalStep(name, change)],
      ['an iteration', (job, name) => job.iterate(name, 1, (em, n) => change(em).then(() => (n < 3 ? n + 1 : null)))],
    ])('%s takes no more statements than in the shared mode', async (_, step) => {
      expect(await statementsOf(isolated, step)).toBeLessThanOrEqual(await statementsOf(shared, step));
    });

    /** Leaves out the first step, which also reads the job's checkpoints. */
    async function statementsOf(definition: typeof isolated, step: Step): Promise<number> {
      let sent: string[] = [];
      await world.orm.em.fork().upsert(Note, { id: 'n', text: '' });
      await world.jobs.submit(definition.create(null));
      const handler = world.jobs.handler(definition, async job => {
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
