import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { EntityManager } from '@mikro-orm/sql';
import { jobEntities, Jobs, PermanentError, type Message } from '../../../src/index.ts';
import {
  commandsIn,
  commandWith,
  haveReplaysFinished,
  runCommand,
  sectionOf,
  stepsOf,
} from '../../project/docs/support/procedures.ts';
import { Log } from '../../executor/support/log.ts';
import { createOrm, drivers, dropOrm } from '../../support/orm.ts';
import { withoutReplayNotice } from '../../support/replay-notice.ts';
import { until } from '../../support/until.ts';
import { bodyOf, fail, readWith } from './billing.ts';
import type { ManualServer } from './manual-queues.ts';

const page = 'docs/dead-messages.md';
const driver = drivers.at(-1)!;
const accounts = ['a', 'b', 'c'];
/** Their alphabetical order differs from this one. */
const statuses = ['placed', 'paid', 'shipped', 'refunded'];
const [older, newer] = [statuses.slice(0, 2), statuses.slice(2)];
const afterDeployment = stepsOf(page, 'Replay after a bad deployment');
const afterChange = stepsOf(page, 'Replay after a change of the consumer');
let count = 0;

/** The tests run concurrently, because each waits for a poll. A message's id is `account/status`. */
export function testReplayProcedures(start: () => Promise<ManualServer>): void {
  let server: ManualServer;
  const services: Service[] = [];
  const open = async () => {
    const service = await openService(server);
    services.push(service);
    return service;
  };

  beforeAll(async () => void (server = await start()));
  afterAll(async () => {
    await Promise.all(services.map(service => service.close()));
    await server.stop();
  });

  test.concurrent('after a bad deployment, each key is replayed in order, except what is discarded or fails again', async () => {
    const service = await open();
    await service.deploy({}, fail);
    await service.queue.send(bodyOf('unwanted'), 'order:42');
    await service.send(['placed', 'broken', ...statuses.slice(1)], 16);

    expect(await service.run(commandWith(page, 'messages'))).toContain('a bad deployment');
    expect(await service.run(commandWith(page, 'messages show').replace('m-1', 'unwanted'))).toContain('order:42');
    await service.run(commandWith(page, 'messages discard'));
    await service.follow(afterDeployment, () => service.deploy({}, ({ id }) => id.endsWith('/broken') && fail()));

    await service.expectHandled(statuses);
    expect(await service.listed()).toEqual(['a/broken', 'b/broken', 'c/broken']);
  });

  test.concurrent('after `keepDeadLetters` is turned on, the earlier dead letters run before the stored ones', async () => {
    const service = await open();
    await service.deploy({ keepDeadLetters: false }, fail);
    await service.send(older, 6);
    await service.deploy({}, fail);
    await service.send(newer, 12);

    await service.follow(afterChange, () => service.deploy());

    await service.expectHandled(statuses);
  });

  test.concurrent('after a fix of `read`, a replay alone fails for lack of the marker, and the procedure gives the new result', async () => {
    const service = await open();
    await service.deploy({ read: readWith(() => ({ tenant: 'default' })) }, fail);
    await service.send(statuses, 12);
    const deploy = () =>
      service.deploy({ read: readWith(() => ({ tenant: 'acme', readVersion: 2 })) }, message => {
        if (Reflect.get(message, 'readVersion') !== 2) throw new PermanentError('old result of read');
      });

    await service.follow(afterDeployment, deploy);
    await service.expectHandled([]);
    expect(await service.listed()).toHaveLength(12);

    await service.follow(afterChange, deploy);
    await service.expectHandled(statuses);
  });

  test.concurrent.each([
    ['added', () => null],
    ['changed', (id: string) => `payment:${id}`],
  ])('after `key` is %s, replays beside live messages lose no update', async (_, keyOf) => {
    const service = await open();
    await service.deploy({}, fail);
    // Kafka spreads keys over partitions, whose records have no common order. So this counts updates, but not their order.
    await service.send(statuses, 12, keyOf);
    const key = (delivery: object) => accountOf(readWith(() => ({}))(delivery).id);
    // Between its read and its write, each replay has a live message of its account sent.
    const sendLive = ({ id }: Message) => id.endsWith('-live') || service.queue.send(bodyOf(`${id}-live`), keyOf(id));

    await service.follow(afterChange, () => service.deploy({ key }, sendLive));

    await until(async () => (await service.processed()) === 24);
    expect(await service.balances()).toEqual({ a: 8, b: 8, c: 8 });
  });

  test.concurrent("after a queue is replaced, its dead letters run in order, and its processed messages don't run again", async () => {
    const service = await open();
    const { name } = service.queue;
    await service.deploy({}, ({ id }) => id.endsWith('/placed') || fail());
    await service.send(statuses, 9);

    await service.follow(afterChange, async () => {
      service.queue = await service.queue.replace(`${name}-v2`);
      await service.deploy({ consumer: name });
    });

    await service.expectHandled(statuses);
    expect(await service.listed()).toEqual([]);
  });

  test.concurrent('after a fix of `read`, an unreadable delivery is handled once, and its dead letter is gone', async () => {
    const service = await open();
    await service.deploy({ read: () => JSON.parse('unknown format') });
    await service.send(['placed'], 3);
    expect((await service.jobs.inbox.list({ names: ['unreadable'] })).messages).toHaveLength(3);

    await service.deploy();
    if (server.isKafka) {
      await service.run('messages replay --consumer billing');
    } else {
      await service.redeliver();
      await service.run('messages discard --consumer billing --name unreadable');
    }

    await service.expectHandled(['placed']);
    expect(await service.listed()).toEqual([]);
  });

  test.concurrent('without `keepDeadLetters`, a replay and then a redelivery keep the order', async () => {
    const service = await open();
    await service.deploy({ keepDeadLetters: false }, fail);
    await service.send(statuses, 12);
    await service.deploy({ keepDeadLetters: false });

    await service.run(commandsIn(sectionOf(page, 'Messages that are not stored'))[0]!);
    await service.redeliver();

    await service.expectHandled(statuses);
  });
}

type Service = Awaited<ReturnType<typeof openService>>;

/** Its handler reads an account's balance, adds one and writes it, without a lock of its own. */
async function openService(server: ManualServer) {
  const consumer = `billing-${++count}`;
  const orm = await createOrm(driver, jobEntities, { file: true, pool: { min: 0, max: 4 } });
  const logger = new Log();
  const jobs = withoutReplayNotice(new Jobs({ orm, logger, notifications: false }));
  const sql = <Row>(text: string) => orm.em.fork().execute(text) as Promise<Row[]>;
  await sql('create table account (id varchar(10) primary key, balance int)');
  await sql(`insert into account values ${accounts.map(id => `('${id}', 0)`).join()}`);
  const handled: string[] = [];
  let running: { stop(): Promise<void> } | undefined;
  let deployAgain: () => Promise<void>;
  let rejected = 0;

  const service = {
    jobs,
    queue: await server.declare(consumer),

    /** @param meanwhile runs between the handler's read and its write, and may throw */
    async deploy(options: object = {}, meanwhile: (message: Message) => unknown = () => {}) {
      const handle = async ({ em }: { em: EntityManager }, message: Message) => {
        const account = accountOf(message.id);
        const [row] = await em.execute<Array<{ balance: number }>>('select * from account where id = ?', [account]);
        await meanwhile(message);
        await em.execute('update account set balance = ? where id = ?', [row!.balance + 1, account]);
        handled.push(message.id);
      };
      const source = { ...service.queue.options, keepDeadLetters: true, ...options };

      await running?.stop();
      running = await server.client(logger).consume(jobs, source as never, handle as never);
      deployAgain = () => service.deploy(options, meanwhile);
    },

    /** Sends these statuses for each account, and waits until the queue has rejected `total` messages. */
    async send(sent: readonly string[], total: number, keyOf: (id: string) => string | null = accountOf) {
      for (const id of idsOf(sent)) await service.queue.send(bodyOf(id), keyOf(id));
      rejected = total;
      await until(() => service.queue.isEmpty(rejected));
    },

    run: (command: string) => runCommand({ driver, orm, jobs }, command.replace('billing', consumer)),

    async redeliver() {
      if (server.isKafka) await running!.stop();
      await service.queue.redeliver();
      if (server.isKafka) await deployAgain();
    },

    /** Does what each step says, in the printed order. */
    async follow(steps: readonly string[], deploy: () => Promise<void>) {
      for (const step of steps) {
        const [verb] = /[A-Z]\w+/.exec(step)!;
        if (verb === 'Deploy') await deploy();
        else if (verb === 'Redeliver') await service.redeliver();
        else if (verb === 'Wait') await until(() => service.queue.isEmpty(rejected));
        else if (verb === 'Run') await service.run(commandsIn(step)[0]!);
        else if (verb === 'Watch') await until(() => haveReplaysFinished({ jobs }, consumer));
        else throw new Error(`The test doesn't know this step: ${step}`);
      }
    },

    /** Expects that each account gets these statuses once, and in this order. */
    async expectHandled(expected: readonly string[]) {
      await until(async () => (await service.processed()) >= idsOf(expected).length);
      await until(() => haveReplaysFinished({ jobs }, consumer));

      const byAccount = (ids: readonly string[]) =>
        accounts.map(account => ids.filter(id => accountOf(id) === account));
      expect(byAccount(handled)).toEqual(byAccount(idsOf(expected)));
      expect(Object.values(await service.balances())).toEqual(accounts.map(() => expected.length));
    },

    /** Counts the accounts' messages whose transactions have committed. */
    async processed() {
      const rows = await sql<{ id: string }>(
        "select message_id as id from durable_inbox_message where state = 'processed'",
      );
      return rows.filter(({ id }) => accounts.includes(accountOf(id))).length;
    },

    async balances() {
      const rows = await sql<{ id: string; balance: number }>('select * from account');
      return Object.fromEntries(rows.map(({ id, balance }) => [id, balance]));
    },

    listed: async () => (await jobs.inbox.list()).messages.map(({ id }) => id).sort(),

    async close() {
      await running?.stop();
      await dropOrm(orm);
    },
  };

  return service;
}

function idsOf(sent: readonly string[]): string[] {
  return sent.flatMap(status => accounts.map(account => `${account}/${status}`));
}

function accountOf(id: string): string {
  return id.split('/')[0]!;
}
