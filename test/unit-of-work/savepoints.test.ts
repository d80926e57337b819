import { beforeAll, describe, expect, test } from '@jest/globals';
import { TransactionPropagation, type TransactionOptions } from '@mikro-orm/core';
import type { Jobs, Unit } from '../../src/index.ts';
import { forEachDriver } from '../support/orm.ts';
import { forSeeds } from '../support/property.ts';
import { fail, ignorePlanned, plainJob, useApplication } from './application.ts';
import { aMessage, gate, Payment, stored, type Em } from './world.ts';

type Action = () => unknown;

forEachDriver(driver => {
  const app = useApplication(driver);
  let jobs: Jobs<Em>;
  let unit: Unit<Em>;

  beforeAll(() => {
    jobs = app.jobs();
  });

  const add =
    (id: string, content = '') =>
    () =>
      unit.outbox.add(aMessage({ id, content }), { key: 'k' });
  const addDirectly = (id: string) => () => jobs.outbox.add(app.em, aMessage({ id, content: '' }), { key: 'k' });
  const stage = (id: string) => () => unit.stage(plainJob.create({}, { id }));
  const inOrder = (actions: Action[]) => async () => {
    for (const action of actions) await action();
  };
  const both = (id: string) => inOrder([add(id), stage(id)]);
  const nested =
    (options: TransactionOptions, ...actions: Action[]) =>
    () =>
      app.em.transactional(inOrder(actions), { ...options });
  const released = (...actions: Action[]) => nested({}, ...actions);
  const rolledBack =
    (...actions: Action[]) =>
    () =>
      released(...actions, fail)().catch(ignorePlanned);
  const inHook = (event: string, action: Action) => () =>
    unit.em.getEventManager().registerSubscriber({ [event]: action });

  /** Returns the messages in the order of sending, the jobs, and the code of the error. */
  async function consume(...actions: Action[]) {
    const consumed = await jobs.unitOfWork.consume(aMessage(), 'billing', given => {
      unit = given;
      return inOrder(actions)();
    });
    const rows = await stored(app);
    const { error } = consumed as { error?: Error & { code?: string } };

    return { messages: rows.outbox.join(' '), jobs: rows.jobs.join(' '), error: error?.code ?? error?.message };
  }
  const failure = (error: string) => ({ messages: '', jobs: '', error });

  describe('jobs and messages of a unit', () => {
    const duplicateRow = () => app.em.persist(new Payment('x'));
    const unawaited = (action: Action) => () => void action();

    test.each<[string, Action[], string, string]>([
      ['commit with a savepoint', [released(both('a'))], 'a', 'a'],
      ['commit with `@Transactional()`', [() => app.decorated('Transactional', both('a'))], 'a', 'a'],
      ['roll back with only their savepoint', [both('c'), rolledBack(both('b')), both('a')], 'c a', 'a c'],
      ['roll back with an enclosing savepoint', [rolledBack(released(released(add('a'))))], '', ''],
      ['roll back with `em.rollback()`', [both('b'), released(both('a'), () => app.em.rollback())], 'b', 'b'],
      ["roll back if the savepoint's flush fails", [() => released(both('a'), duplicateRow)().catch(() => {})], '', ''],
      ['can reuse a rolled-back id', [rolledBack(add('a', '1')), add('b'), add('a', '2')], 'b a', ''],
      ['stay if only their repetition rolls back', [both('a'), rolledBack(both('a'))], 'a', 'a'],
      [
        "follow their savepoint if they aren't awaited",
        [released(unawaited(stage('a'))), rolledBack(unawaited(stage('b')), unawaited(stage('c')))],
        '',
        'a',
      ],
      [
        'commit with `ignoreNestedTransactions`',
        [nested({ ignoreNestedTransactions: true }, released(both('a')))],
        'a',
        'a',
      ],
    ])('%s', async (_, actions, messages, staged) => {
      expect(await consume(...actions)).toEqual({ messages, jobs: staged });
    });

    test('roll back entirely after a caught error of `unit.stage()`', async () => {
      const invalid = released(() => unit.stage(null as never));

      expect(await consume(both('a'), () => invalid().catch(() => {}))).toEqual(failure('UNIT_ROLLED_BACK'));
    });

    describe('after their savepoint has ended', () => {
      function late(savepoint: typeof released, action: Action) {
        const ended = gate();
        let call: Promise<unknown>;
        return consume(
          savepoint(stage('early'), () => void (call = ended.promise.then(action))),
          ended.resolve,
          () => call,
        );
      }

      test('a job belongs to the unit if it was released', async () => {
        expect(await late(released, stage('a'))).toEqual({ messages: '', jobs: 'a early' });
      });

      test('a message is refused', async () => {
        expect(await late(rolledBack, add('a'))).toEqual(failure('ENTITY_MANAGER_MISMATCH'));
      });

      test('a job is refused if it was rolled back', async () => {
        expect(await late(rolledBack, stage('a'))).toEqual(failure('ENTITY_MANAGER_MISMATCH'));
      });
    });

    test('are undone with the savepoint whose callback opens theirs through the outer EntityManager', async () => {
      const inner = () => unit.em.transactional(inOrder([app.chargeFee, add('a')]));

      expect(await consume(rolledBack(inner))).toEqual({ messages: '', jobs: '' });
    });

    if (driver !== 'sqlite') {
      const requiresNew = { propagation: TransactionPropagation.REQUIRES_NEW };

      test.each([
        ['message', add],
        ['job', stage],
      ])('refuse a %s under `REQUIRES_NEW`', async (_, call) => {
        expect(await consume(released(nested(requiresNew, call('a'))))).toEqual(failure('ENTITY_MANAGER_MISMATCH'));
      });

      test('leave `jobs.outbox.add()` under `REQUIRES_NEW` to that transaction', async () => {
        expect(await consume(add('a'), nested(requiresNew, addDirectly('b')), fail)).toEqual({
          ...failure('planned'),
          messages: 'b',
        });
      });
    }
  });

  describe('`unit.outbox.add()` and `jobs.outbox.add()`', () => {
    test.each<[string, Action[], string]>([
      ["keep a key's order", [addDirectly('e'), add('d'), addDirectly('c'), add('b'), addDirectly('a')], 'e d c b a'],
      ['keep it in a flush subscriber', [add('b'), inHook('afterFlush', addDirectly('a'))], 'b a'],
      ['keep it in a late commit subscriber', [add('b'), inHook('beforeTransactionCommit', addDirectly('a'))], 'b a'],
      ['roll back separately', [add('b'), rolledBack(released(addDirectly('a')))], 'b'],
      ['store the same message once', [add('a'), addDirectly('a')], 'a'],
    ])('%s', async (_, actions, messages) => {
      expect(await consume(...actions)).toEqual({ messages, jobs: '' });
    });

    test('refuse two messages with one id', async () => {
      expect(await consume(add('a', 'other'), addDirectly('a'))).toEqual(failure('MESSAGE_CONTRACT'));
    });
  });

  test('a random tree of savepoints commits exactly what was not rolled back, in order', async () => {
    await forSeeds(25, async random => {
      let nextId = 999;
      const messages: string[] = [];
      const staged: string[] = [];
      const tree = (depth: number, isKept: boolean): Action[] =>
        random.array<Action>(1, 4, () => {
          if (depth < 3 && random.chance(0.4)) {
            return random.chance(0.5) ? released(...tree(depth + 1, isKept)) : rolledBack(...tree(depth + 1, false));
          }
          const [call, id] = [random.oneOf([add, addDirectly, stage]), String(nextId--)];
          if (isKept) (call === stage ? staged : messages).push(id);
          return call(id);
        });
      await app.reset();

      expect(await consume(...tree(0, true))).toEqual({ messages: messages.join(' '), jobs: staged.sort().join(' ') });
    });
  });
});
