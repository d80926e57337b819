// Follows the procedures of docs/dead-messages.md. The tests run concurrently, because each waits for a poll.
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { UniqueConstraintViolationException } from '@mikro-orm/core';
import { jobEntities, Jobs, PermanentError, type Message } from '../../src/index.ts';
import { haveReplaysFinished, runCommand, runScript, sqlIn, stepsOf } from '../docs/support/procedures.ts';
import { Log } from '../executor/support/log.ts';
import { describeWith } from '../support/describe-with.ts';
import { createOrm, drivers, dropOrm } from '../support/orm.ts';
import { withoutReplayNotice } from '../support/replay-notice.ts';
import { until } from '../support/until.ts';
import { bodyOf, fail, readWith } from './support/billing.ts';
import { manualServers, type ManualQueue, type ManualServer } from './support/manual-queues.ts';
import { brokerAt } from './support/topic-clients.ts';

const page = 'docs/dead-messages.md';
const driver = drivers.at(-1)!;
const keys = ['a', 'b', 'c'];
/** Their alphabetical order differs from this one. */
const statuses = ['placed', 'paid', 'shipped', 'refunded'];
const [older, newer] = [statuses.slice(0, 2), statuses.slice(2)];
const inOrder = Object.fromEntries(keys.map(key => [key, statuses]));
/** This section has two procedures of three steps. */
const unstored = stepsOf(page, 'Messages that are not stored');
const [storeFirst, replayFirst] = [unstored.slice(0, 3), unstored.slice(3)];
let count = 0;

for (const broker of manualServers) {
  describeWith(broker.program, broker.find() !== null)(`the manual's replay procedures on ${broker.title}`, () => {
    let server: ManualServer;
    const cleanUps: Array<() => Promise<unknown>> = [];
    const open = () => openService(server, cleanUps);

    beforeAll(async () => void (server = await broker.start(broker.find()!)));
    afterAll(async () => {
      await Promise.all(cleanUps.map(cleanUp => cleanUp()));
      await server.stop();
    });

    test.concurrent('after a fix of `read`, each key is replayed in order with the new result', async () => {
      const service = await open();
      const { queue } = service;
      const deploy = (tenant?: string) =>
        service.deploy(queue, { read: readWith(() => ({ tenant })) }, message => {
          if (!Reflect.get(message, 'tenant')) throw new PermanentError('no tenant');
        });
      await deploy();
      await service.reject(queue, statuses, 12);

      await service.follow(stepsOf(page, 'Replay after fixing `read`'), { deploy: () => deploy('acme') });

      expect(await service.result()).toEqual(inOrder);
    });

    test.concurrent("a dead letter that the broker doesn't redeliver fails for lack of the fix's marker", async () => {
      const service = await open();
      const { queue } = service;
      await service.deploy(queue, { read: readWith(() => ({ tenant: 'default' })) }, fail);
      await service.reject(queue, statuses, 12);
      const deploy = () =>
        service.deploy(queue, { read: readWith(() => ({ tenant: 'acme', readVersion: 2 })) }, message => {
          if (Reflect.get(message, 'readVersion') !== 2) throw new PermanentError('old result of read');
        });
      const steps = stepsOf(page, 'Replay after fixing `read`');

      const withoutRedelivery = steps.filter(step => !step.includes('[Redeliver]'));
      await service.follow(withoutRedelivery, { deploy });
      await service.result();
      expect([service.handled, (await service.jobs.inbox.list()).messages.length]).toEqual([[], 12]);

      await service.follow(steps, { deploy });
      expect(await service.result()).toEqual(inOrder);
    });

    test.concurrent('dead letters that are not stored run before the later stored ones of their key', async () => {
      const service = await open();
      const { queue } = service;
      await service.deploy(queue, { keepDeadLetters: false }, fail);
      await service.reject(queue, older, 6);
      await service.deploy(queue, {}, fail);
      await service.reject(queue, newer, 12);

      await service.follow(storeFirst, { deploy: () => service.deploy(queue) });

      expect(await service.result()).toEqual(inOrder);
    });

    test.concurrent('without `keepDeadLetters`, a replay and then a redelivery keep the order', async () => {
      const service = await open();
      const { queue } = service;
      await service.deploy(queue, { keepDeadLetters: false }, fail);
      await service.reject(queue, statuses, 12);
      await service.deploy(queue, { keepDeadLetters: false });

      await service.follow(replayFirst);

      await until(() => service.handled.length === 12);
      expect(await service.result()).toEqual(inOrder);
    });

    test.concurrent("a retired queue's dead letters run before those of its successor", async () => {
      const service = await open();
      const successor = await retireQueue(service, 'same name');

      await service.follow(stepsOf(page, 'Replay a retired queue').slice(0, 2), { successor });

      expect(await service.result()).toEqual(inOrder);
    });

    test.concurrent('they also do if the name of the consumer has changed', async () => {
      const service = await open();
      const successor = await retireQueue(service, 'new name');

      await service.follow(stepsOf(page, 'Replay a retired queue'), { successor });

      expect(await service.result(successor.name)).toEqual(inOrder);
      expect((await service.jobs.inbox.list()).messages).toEqual([]);
    });

    test.concurrent('a message that has reached both names stops the move, and takes effect once', async () => {
      const service = await open();
      const successor = await retireQueue(service, 'new name');
      const [replay, changeSource, move, replayRest] = stepsOf(page, 'Replay a retired queue');
      await successor.send(bodyOf('a/placed'), { 'ordering-key': 'a' });
      await until(() => service.handled.length === 1);
      await service.follow([replay!, changeSource!], { successor });

      const errors = await runScript(service, service.localized(sqlIn(move!)[0]!, successor));
      expect(errors[0]).toBeInstanceOf(UniqueConstraintViolationException);
      await service.follow(['`messages discard --consumer billing a/placed`', move!, replayRest!], { successor });

      expect(await service.result(successor.name)).toEqual(inOrder);
    });
  });
}

/** Each key has two dead letters of the first queue and two of its successor, whose fixed consumer is running. */
async function retireQueue(service: Awaited<ReturnType<typeof openService>>, naming: 'same name' | 'new name') {
  const { queue, server } = service;
  const successor = await server.declare(`${queue.name}-v2`);
  const options = naming === 'same name' ? { consumer: queue.name } : {};
  await service.deploy(queue, {}, fail);
  await service.reject(queue, older, 6);
  await service.deploy(successor, options, fail);
  await service.reject(successor, newer, 6);
  await service.deploy(successor, options);

  return successor;
}

async function openService(server: ManualServer, cleanUps: Array<() => Promise<unknown>>) {
  const queue = await server.declare(`billing-${++count}`);
  const orm = await createOrm(driver, jobEntities, { file: true, pool: { min: 0, max: 4 } });
  const logger = new Log();
  const jobs = withoutReplayNotice(new Jobs({ orm, logger, notifications: false }));
  const target = { driver, orm, jobs };
  const handled: string[] = [];
  let running: { stop(): Promise<void> } | undefined;
  cleanUps.push(async () => {
    await running?.stop();
    await dropOrm(orm);
  });

  /** Replaces the manual's names with this service's. */
  const localized = (text: string, successor = queue) =>
    text.replaceAll(/(source = ')?billing(\.v2)?/g, (_, source?: string, isSuccessor?: string) => {
      const named = isSuccessor ? successor : queue;
      return source ? source + named.source : named.name;
    });

  return {
    ...target,
    server,
    queue,
    handled,
    localized,

    /** @param check runs before the handler, and may throw */
    async deploy(from: ManualQueue, options: object = {}, check: (message: Message) => void = () => {}) {
      await running?.stop();
      const source = { ...from.options, keepDeadLetters: true, ...options };
      running = await brokerAt(server.url, logger).consume(jobs, source as never, async (_, message) => {
        check(message);
        handled.push(message.id);
      });
    },

    /** Sends these statuses for each key, and waits until the queue has rejected `total` messages. */
    async reject(from: ManualQueue, sent: readonly string[], total: number) {
      for (const status of sent) {
        for (const key of keys) await from.send(bodyOf(`${key}/${status}`), { 'ordering-key': key });
      }
      await until(() => from.isEmpty(total));
    },

    /** Does what each step says, in the printed order. */
    async follow(
      steps: readonly string[],
      { deploy, successor }: { deploy?(): unknown; successor?: ManualQueue } = {},
    ) {
      for (const step of steps) {
        if (step.includes('Deploy')) await deploy!();
        if (step.includes('[Redeliver]')) await queue.redeliver();
        if (step.includes('until the consumer has received them all')) await until(() => queue.isEmpty(12));
        for (const script of sqlIn(step)) expect(await runScript(target, localized(script, successor))).toEqual([]);
        if (step.includes('replays have finished')) await until(() => haveReplaysFinished(target, successor!.name));
        for (const [, command] of step.matchAll(/`(messages \w+ --[^`]+)`/g)) {
          await runCommand(target, localized(command!, successor));
        }
      }
    },

    /** Waits for the replays, and returns the statuses that each key has handled. */
    async result(consumer = queue.name) {
      await until(() => haveReplaysFinished(target, consumer));
      const statusesOf = (key: string) => handled.filter(id => id.startsWith(key)).map(id => id.split('/')[1]);

      return Object.fromEntries(keys.map(key => [key, statusesOf(key)]));
    },
  };
}
