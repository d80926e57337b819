// A database that falls silent, in real time and with default options. The cases mostly wait, so pass a high
// `--maxConcurrency`. A proxy discards the data, or with `SILENCE=firewall`, nftables drops the packets.
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { setTimeout as delay } from 'node:timers/promises';
import { topicServers, type TopicServer } from '../brokers/support/topics.ts';
import { describeWith } from '../support/describe-with.ts';
import { drivers } from '../support/orm.ts';
import { startDatabase, type DatabaseServer } from './silent-database/database.ts';
import { Deployment } from './silent-database/deployment.ts';
import { Firewall, proxyTo, type Link } from './silent-database/links.ts';
import type { ServerDriver, Shutdown } from './silent-database/shop.ts';

interface Setup {
  readonly driver: ServerDriver;
  /** @default 'own handler' */
  readonly shutdown?: Shutdown;
  /** @default true */
  readonly isTls?: boolean;
}

type Load = keyof typeof loads;

/** Returns what it has measured, in seconds. */
type Scenario = (deployment: Deployment, link: Link) => Promise<Record<string, number>>;

const dropsPackets = process.env.SILENCE === 'firewall';
const serverDrivers = drivers.filter(driver => driver !== 'sqlite');
/** The exit code or signal of each way to stop. */
const endings = { stopOnSignals: 143, NestJS: 'SIGTERM', 'consumer only': 0, 'own handler': 0 } as const;
const silences = { forget: 'open connections are silent', fallSilent: 'all connections are silent' } as const;
const loads = { idle: 'an idle service', busy: 'a busy service', called: 'a service with pending calls' } as const;
const natsProgram = topicServers.find(({ title }) => title === 'NATS')!;

const databases = new Map<ServerDriver, DatabaseServer>();
let nats: TopicServer;
let starting: Promise<unknown> = Promise.resolve();
let count = 0;

describeWith('nats-server', natsProgram.find() !== null)('with a silent database', () => {
  beforeAll(async () => {
    nats = await natsProgram.start(natsProgram.find()!);
    for (const driver of serverDrivers) databases.set(driver, await startDatabase(driver));
  });

  afterAll(async () => {
    await Promise.all([nats, ...databases.values()].map(server => server.stop()));
  });

  // The longest cases start first.
  for (const driver of serverDrivers) {
    scenario('an idle service works again within two minutes', { driver }, recovers('idle'));
    scenario('a busy service works again within two minutes', { driver }, recovers('busy'));
    scenario('a busy service works again within two minutes', { driver, isTls: false }, recovers('busy'));
    scenario('a statement of 70 s is unharmed', { driver }, survivesStatement(driver));
    scenario('a lock wait of 70 s is unharmed', { driver }, survivesLockWait);
    if (dropsPackets) scenario('an outage of 20 s closes no connection', { driver }, survivesOutage);
  }

  for (const driver of serverDrivers) {
    for (const silence of ['forget', 'fallSilent'] as const) {
      const stop = (load: Load, shutdown: Shutdown, isTls = true) => {
        const claim = `${loads[load]} exits within 45 s when ${silences[silence]}`;
        scenario(claim, { driver, shutdown, isTls }, exits(load, shutdown, silence));
      };

      for (const shutdown of Object.keys(endings) as Shutdown[]) {
        stop('idle', shutdown);
        stop('busy', shutdown);
        if (shutdown !== 'consumer only') stop('called', shutdown);
      }
      stop('called', 'own handler', false);
      scenario(
        `a service with one running handler exits within 45 s when ${silences[silence]}`,
        { driver, shutdown: 'consumer only' },
        exitsDuringHandler(driver, silence),
      );
    }
  }
});

function recovers(load: 'idle' | 'busy'): Scenario {
  return async (deployment, link) => {
    const before = await warmUp(deployment);
    const cut = load === 'busy' ? await beginOrders(deployment) : { ids: [], done: undefined };

    link.forget();
    const elapsed = stopwatch();
    const [submit, consume, executor, relay, consumer] = await Promise.all(
      [
        deployment.repeat('submit', 'submitted', { id: 'after' }),
        deployment.repeat('consume', 'ack', { id: 'after' }),
        deployment.untilEffects(['job after']),
        deployment.untilEffects(['job after']).then(() => deployment.untilSent()),
        deployment.untilEffects(['consumer after']),
      ].map(works => works.then(elapsed)),
    );
    const health = await deployment.repeat('health', 'ok').then(elapsed);
    const expected = effectsOf([...before, ...cut.ids, 'after']);
    const backlog = await Promise.all([cut.done, deployment.untilEffects(expected)]).then(elapsed);

    const seconds = {
      submit: submit!,
      consume: consume!,
      executor: executor!,
      relay: relay!,
      consumer: consumer!,
      health,
    };
    expect(Object.entries(seconds).filter(([, each]) => each > 120)).toEqual([]);
    expect(await deployment.effects()).toEqual(expected);
    expect(deployment.logged).toContain('connections_closed');

    return { ...seconds, backlog };
  };
}

function survivesStatement(driver: ServerDriver): Scenario {
  return deployment => runsUnharmed(deployment, sleep(driver, 70));
}

async function survivesLockWait(deployment: Deployment): ReturnType<Scenario> {
  const update = 'update account set balance = balance + 1 where id = 1';
  const em = deployment.orm.em.fork();
  await em.execute('create table account (id int primary key, balance int)');
  await em.execute('insert into account values (1, 0)');

  await em.begin();
  await em.execute(update);
  const [seconds] = await Promise.all([runsUnharmed(deployment, update), delay(71_000).then(() => em.commit())]);

  return seconds;
}

async function runsUnharmed(deployment: Deployment, statement: string): ReturnType<Scenario> {
  const order = { id: 'slow', statement };
  const elapsed = stopwatch();

  const results = await Promise.all([deployment.call('submit', order), deployment.call('consume', order)]);
  await deployment.untilEffects(effectsOf(['slow']));

  expect(results).toEqual(['submitted', 'ack']);
  expect(elapsed()).toBeGreaterThanOrEqual(70);
  expect(await deployment.effects()).toEqual(effectsOf(['slow']));
  expect(deployment.logged).toEqual([]);
  expect(deployment.service.stderr()).toBe('');

  return { done: elapsed() };
}

async function survivesOutage(deployment: Deployment, link: Link): ReturnType<Scenario> {
  const before = await warmUp(deployment);
  const cut = await beginOrders(deployment);
  const expected = effectsOf([...before, ...cut.ids]);

  link.fallSilent();
  const elapsed = stopwatch();
  const [backlog] = await Promise.all([
    Promise.all([cut.done, deployment.untilEffects(expected)]).then(elapsed),
    delay(20_000).then(() => (link as Firewall).heal()),
    // A closure would come after a minute.
    delay(80_000),
  ]);

  expect(deployment.logged).not.toContain('connections_closed');
  expect(await deployment.effects()).toEqual(expected);
  expect(await deployment.call('health')).toBe('ok');

  return { backlog };
}

function exits(load: Load, shutdown: Shutdown, silence: keyof typeof silences): Scenario {
  return async (deployment, link) => {
    if (shutdown === 'consumer only') {
      await deployment.send(idsOf('sent', load === 'busy' ? 100 : 1).map(id => ({ id })));
      await deployment.until('the first effect', async () => (await deployment.effects()).length > 0);
    } else {
      await warmUp(deployment);
      if (load === 'called') await beginOrders(deployment);
      if (load === 'busy') await beginJobs(deployment);
    }

    return terminate(deployment, shutdown, () => link[silence]());
  };
}

/** The renewal of the message's lease takes an idle connection, whose silence then begins late. */
function exitsDuringHandler(driver: ServerDriver, silence: keyof typeof silences): Scenario {
  return async (deployment, link) => {
    const ids = idsOf('before', 10);
    await deployment.send(ids.map(id => ({ id })));
    await deployment.untilEffects(ids.map(id => `consumer ${id}`));
    await deployment.send([{ id: 'slow', statement: sleep(driver, 5) }]);
    await deployment.until('the handler', () => deployment.service.stdout().includes('running a statement'));

    return terminate(deployment, 'consumer only', () => link[silence]());
  };
}

async function terminate(deployment: Deployment, shutdown: Shutdown, fallSilent: () => void): ReturnType<Scenario> {
  fallSilent();
  // Lets the running handlers send their next statements.
  await delay(1000);
  const elapsed = stopwatch();
  deployment.terminate();
  await deployment.until('the exit', () => !deployment.isRunning, 75_000);
  const { code, signal } = await deployment.service.exited;

  expect(elapsed()).toBeLessThanOrEqual(45);
  expect(signal ?? code).toBe(endings[shutdown]);
  expect(deployment.output.includes('closed the ORM')).toBe(shutdown !== 'stopOnSignals');

  return { exit: elapsed() };
}

/** Fills the pool with connections, and returns the ids of the finished orders. */
async function warmUp(deployment: Deployment): Promise<string[]> {
  const ids = idsOf('before', 5);
  await Promise.all(ids.map(id => deployment.order(id)));
  await deployment.untilEffects(effectsOf(ids));

  return ids;
}

/** Begins an order every 100 ms for two seconds, so that every stage has work when it resolves. */
async function beginOrders(deployment: Deployment) {
  const ids = idsOf('cut', 20);
  const orders: Array<Promise<unknown>> = [];
  for (const id of ids) {
    // An order that never finishes shows as a missing effect, unless the service was meant to exit.
    orders.push(deployment.order(id).catch(() => {}));
    await delay(100);
  }

  return { ids, done: Promise.all(orders) };
}

/** Leaves work for the executor, the relay and the consumer, but no pending call. */
async function beginJobs(deployment: Deployment): Promise<void> {
  const before = (await deployment.effects()).length;
  await Promise.all(idsOf('cut', 60).map(id => deployment.call('submit', { id })));
  await deployment.until('the first jobs', async () => (await deployment.effects()).length > before + 5);
}

function sleep(driver: ServerDriver, seconds: number): string {
  return `select ${driver === 'postgresql' ? 'pg_sleep' : 'sleep'}(${seconds})`;
}

function idsOf(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, index) => `${prefix}-${index}`);
}

function effectsOf(ids: readonly string[]): string[] {
  return ids.flatMap(id => [`job ${id}`, `consumer ${id}`, `consume ${id}`]).sort();
}

function stopwatch(): () => number {
  const began = performance.now();

  return () => Math.round((performance.now() - began) / 100) / 10;
}

function scenario(claim: string, setup: Setup, run: Scenario): void {
  const details = [setup.shutdown ?? [], setup.isTls === false ? 'no TLS' : 'TLS'].flat().join(', ');
  const title = `on ${setup.driver}, ${claim} (${details})`;

  test.concurrent(
    title,
    async () => {
      // One start at a time, because those of all cases together would starve the running ones.
      const started = starting.then(() => deploy(setup));
      starting = started.catch(() => {});
      const { deployment, link } = await started;

      try {
        // Jest would hold back the console's output until the last case has ended.
        process.stdout.write(`${title}: ${JSON.stringify(await run(deployment, link))}\n`);
      } catch (cause) {
        throw new Error(`The service printed:\n${deployment.output}`, { cause });
      } finally {
        await deployment.stop();
        await link.stop();
      }
    },
    900_000,
  );
}

async function deploy({ driver, shutdown = 'own handler', isTls = true }: Setup) {
  const [database, name] = [databases.get(driver)!, `shop${++count}`];
  await database.createDatabase(name);
  await nats.bind(name, `order.${name}`);

  const login = { username: isTls ? 'tls' : 'plain', password: 'secret', pathname: name };
  const clientUrl = Object.assign(new URL(database.url), login).href;
  const link = dropsPackets ? new Firewall(database.url) : await proxyTo(database.url);
  const deployment = await Deployment.start({ driver, clientUrl, name, isTls, natsUrl: nats.url, shutdown }, link);

  return { deployment, link };
}
