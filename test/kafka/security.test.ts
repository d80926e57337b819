import { inspect } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { InvalidOptionError, jobEntities, Jobs } from '../../src/index.ts';
import { kafka, type KafkaOptions } from '../../src/transports/kafka/index.ts';
import { Log } from '../executor/support/log.ts';
import { spawnNode } from '../support/child.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';
import { until } from '../support/until.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { documentRecord } from './support/kafka-peer.ts';
import { secret, SecureKafka, tokenOf, type Right } from './support/secure-kafka.ts';

type Connection = KafkaOptions['connection'];

let server: SecureKafka;
let count = 0;

/** A service whose topic, group and user have its name. */
class Service {
  readonly name = `service-${++count}`;
  readonly log = new Log();
  readonly handled: string[] = [];
  readonly jobs: Jobs<TestOrm['em']>;
  readonly rights = {
    describeTopic: ['DESCRIBE', 'TOPIC', this.name],
    readTopic: ['READ', 'TOPIC', this.name],
    writeTopic: ['WRITE', 'TOPIC', this.name],
    describeGroup: ['DESCRIBE', 'GROUP', this.name],
    readGroup: ['READ', 'GROUP', this.name],
  } satisfies Record<string, Right>;
  readonly #orm: TestOrm;
  readonly #running: Array<{ stop(): Promise<void> }> = [];

  constructor(orm: TestOrm) {
    this.#orm = orm;
    this.jobs = new Jobs({ orm, logger: this.log, notifications: false });
  }

  get logged(): string {
    return shown(this.log.entries);
  }

  async userWith(...rights: Array<keyof Service['rights']>): Promise<Connection> {
    await server.grant(this.name, ...rights.map(right => this.rights[right]));
    return server.oauth(async () => tokenOf(this.name));
  }

  async consume(connection: Connection, topics = [this.name]): Promise<void> {
    const broker = kafka({ connection, logger: this.log });
    const handle = async (_: unknown, { id }: { id: string }) => void this.handled.push(id);
    this.#running.push(await broker.consume(this.jobs, { group: this.name, topics }, handle));
  }

  async relay(connection: Connection): Promise<void> {
    const relay = this.jobs.relay({ transport: kafka({ connection }), retry: { base: '1s', cap: '1s' } });
    this.#running.push(relay);
    await relay.start();
  }

  async add(id: string): Promise<void> {
    const message = { id, name: this.name, version: '1', content: '{}' };
    await this.#orm.em.fork().transactional(em => this.jobs.outbox.add(em, message));
  }

  async untilHandled(id: string): Promise<void> {
    await until(() => this.handled.includes(id));
  }

  async untilLogged(pattern: RegExp): Promise<void> {
    await until(async () => pattern.test(this.logged));
  }

  async untilHealth(status: string): Promise<void> {
    await until(async () => (await this.jobs.health()).status === status);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#running.map(each => each.stop()));
    await dropOrm(this.#orm);
  }
}

/** Also checks that the service logs no secret. */
async function withService(run: (service: Service) => Promise<void>): Promise<void> {
  const service = new Service(await createOrm('sqlite', jobEntities));
  try {
    await server.peer.createTopic(service.name);
    await run(service);
    expectNoSecret(service.log.entries);
  } finally {
    await service.stop();
  }
}

function shown(value: unknown): string {
  return inspect(value, { depth: null, showHidden: true, maxArrayLength: null, maxStringLength: null });
}

/** Every JWT begins with `eyJ`. */
function expectNoSecret(value: unknown): void {
  expect(shown(value)).not.toMatch(new RegExp(`${secret}|eyJ|PRIVATE KEY`));
}

async function errorOf(call: Promise<unknown>): Promise<Error> {
  const error = await call.then(
    () => new Error('It resolved.'),
    (thrown: Error) => thrown,
  );
  expectNoSecret(error);

  return error;
}

/** Like the error of an HTTP client. */
function providerError(): Error {
  return Object.freeze(Object.assign(new Error('the provider is down'), { request: { clientSecret: secret } }));
}

describeWithKafka('Kafka with security settings', () => {
  beforeAll(async () => void (server = await SecureKafka.start()));
  afterAll(() => server?.stop());

  test.each<[string, () => Connection]>([
    ['TLS', () => server.tls()],
    ['a client certificate', () => server.clientCertificate()],
    ['SCRAM', () => server.scram()],
    ['a promised token', () => server.oauth(async () => tokenOf('admin'))],
    ['a token from a callback', () => server.oauth((_, done) => setImmediate(done, null, tokenOf('admin')))],
    ['a token from an async callback', () => server.oauth(async (_, done) => done(null, tokenOf('admin')))],
  ])('a message passes from the relay to a consumer with %s', (_, connection) =>
    withService(async service => {
      await Promise.all([service.consume(connection()), service.relay(connection()), service.add('m-1')]);

      await service.untilHandled('m-1');
      expect(service.log.troubles).toEqual([]);
    }),
  );

  test.each<[string, () => Connection, RegExp]>([
    ['another CA', () => ({ ...server.tls(), 'ssl.ca.location': server.file('other-ca.pem') }), /certificate verify failed/],
    ['another host name', () => server.tls('TLS', 'localhost'), /verify failed.*name this host/],
    ['no client certificate', () => server.tls('MTLS'), /bad certificate|certificate required/],
    ['no TLS', () => ({ ...server.tls(), 'security.protocol': 'plaintext' }), /`security.protocol`/],
    ['no SASL', () => ({ ...server.scram(), 'security.protocol': 'ssl' }), /`security.protocol`/],
    ['a wrong password', () => server.scram(`${secret}-old`), /invalid credentials/],
    ['a refused token', () => server.oauth(async () => ({ ...tokenOf('admin'), tokenValue: secret })), /invalid_token/],
    ['a malformed token', () => server.oauth(async () => ({ ...tokenOf('admin'), tokenValue: `${secret}é` })), /visible characters/],
    ['a bare token', () => server.oauth(async () => tokenOf('admin').tokenValue), /must be `\{ tokenValue/],
    ['a token callback that throws', () => server.oauth(() => { throw providerError(); }), /the provider is down/],
    ['a token callback that rejects', () => server.oauth(() => Promise.reject(providerError())), /the provider is down/],
  ])("with %s, the consumer's error and the relay's log name the cause", (_, connection, cause) =>
    withService(async service => {
      await service.add('m-1');
      await service.relay(connection());

      expect((await errorOf(service.consume(connection()))).message).toMatch(cause);
      await service.untilLogged(cause);
    }),
  ); // prettier-ignore

  test.each([
    ['sasl.pasword', secret, 'No such configuration property'],
    ['security.protocol', secret, 'Invalid value'],
    ['socket.timeout.ms', 1, 'outside allowed range'],
  ])('`consume()` and `relay.start()` reject a wrong `%s` before any SQL', async (option, value, text) => {
    const orm = await createOrm('sqlite', jobEntities, { createSchema: false });
    const service = new Service(orm);
    const connection = { ...server.scram(), [option]: value };

    for (const error of [await errorOf(service.consume(connection)), await errorOf(service.relay(connection))]) {
      expect(error).toBeInstanceOf(InvalidOptionError);
      expect(error).toMatchObject({ option, message: expect.stringContaining(text) });
    }
    await service.stop();
  });

  test.each<[string, () => Connection, string]>([
    ['a missing CA file', () => ({ ...server.tls(), 'ssl.ca.location': server.file('none') }), 'ssl.ca.location'],
    ["a key's wrong password", () => server.clientCertificate(`${secret}-old`), 'ssl.key.pem'],
    ['an unknown mechanism', () => ({ ...server.scram(), 'sasl.mechanism': secret }), 'connection'],
  ])('%s is an invalid option', (_, connection, option) =>
    withService(async service => {
      expect(await errorOf(service.consume(connection()))).toMatchObject({ code: 'INVALID_OPTION', option });
    }),
  );

  test.each([
    ['a token arrives after its client has closed', 'late', /no token after 4 s/],
    ['the client is too old', 'outdated', /^MissingPackageError: .* 1\.11\.0 or later/],
    ['it connects in a worker thread', 'worker', /doesn't work in a worker thread/],
  ])('a process gets the cause, keeps no producer, and ends by itself, if %s', async (_, scenario, cause) => {
    const child = spawnNode('test/kafka/programs/failed-connects.ts', [scenario, JSON.stringify(server.oauth())]);

    expect({ ...(await child.exited), stderr: child.stderr() }).toMatchObject({ code: 0 });
    expect(child.stdout().trim().split('\n')).toEqual([expect.stringMatching(cause), expect.stringMatching(cause)]);
  });

  describe('ACLs', () => {
    test.each([
      ['topic', ['readGroup']],
      ['topic', ['readGroup', 'describeTopic']],
      ['group', ['readTopic']],
    ] as const)('`consume()` rejects with the name of the %s if its user has only %j', (refused, rights) =>
      withService(async service => {
        const { message } = await errorOf(service.consume(await service.userWith(...rights)));

        expect(message).toMatch(new RegExp(`isn't authorized .* ${refused} "${service.name}"`));
      }),
    );
  });

  describe('while running', () => {
    test.concurrent.each([
      ['readTopic', /isn't authorized to read the topic|Topic authorization failed/],
      ['readGroup', /Group authorization failed/],
    ] as const)('a consumer is degraded while it lacks %s, logs why without flooding, and recovers', (right, cause) =>
      withService(async service => {
        await service.consume(await service.userWith('readTopic', 'readGroup'));
        await server.peer.send(service.name, [documentRecord('m-1', 'key')]);
        await service.untilHandled('m-1');

        await server.revoke(service.name, service.rights[right]);
        await service.untilHealth('degraded');
        await server.peer.send(service.name, [documentRecord('m-2', 'key')]);
        await service.untilLogged(cause);
        await server.grant(service.name, service.rights[right]);

        await service.untilHandled('m-2');
        await service.untilHealth('ok');
        await until(async () => (await server.peer.lag(service.name, service.name)) === 0);
        expect(service.handled).toEqual(['m-1', 'm-2']);
        const warnings = service.log.of('broker_warning').map(({ error }) => error);
        expect(warnings).toEqual([...new Set(warnings)]);
      }),
    );

    test.concurrent('a consumer that may only describe its group is degraded, and joins once it has Read', () =>
      withService(async service => {
        await service.consume(await service.userWith('readTopic', 'describeGroup'));
        await server.peer.send(service.name, [documentRecord('m-1', 'key')]);
        await service.untilHealth('degraded');
        await service.untilLogged(/Group authorization failed/);

        await server.grant(service.name, service.rights.readGroup);
        await service.untilHandled('m-1');
        await service.untilHealth('ok');
      }));

    test.concurrent.each([
      ['no right', 'readGroup'],
      ['only Describe', 'describeTopic'],
    ] as const)('a relay with %s on a topic logs why, and sends the message once it has Write', (_, right) =>
      withService(async service => {
        await service.consume(server.scram());
        await service.add('m-1');
        await service.relay(await service.userWith(right));
        await service.untilLogged(/authorization failed. Grant Write|authorized to write/);

        await server.grant(service.name, service.rights.writeTopic);
        await service.untilHandled('m-1');

        await server.revoke(service.name, service.rights.writeTopic);
        await service.add('m-2');
        await until(async () => (await service.jobs.outbox.get('m-2'))!.failureCount > 0);
        await server.grant(service.name, service.rights.writeTopic);
        await service.untilHandled('m-2');
      }),
    );

    test.concurrent.each([
      ['rejects', () => Promise.reject(providerError()), /the provider is down/],
      ['hangs', () => new Promise(() => {}), /no token after 4 s/],
    ])('while the token callback %s, the consumer and the relay log why, and then recover', (_, fail, cause) =>
      withService(consuming =>
        withService(async relaying => {
          let isDown = false;
          const connection = server.oauth(async () => (isDown ? fail() : tokenOf('admin', 8)));
          await consuming.consume(connection, [relaying.name]);
          await relaying.relay(connection);
          await relaying.add('m-1');
          await consuming.untilHandled('m-1');

          isDown = true;
          await consuming.untilHealth('degraded');
          await relaying.add('m-2');
          await consuming.untilLogged(cause);
          await relaying.untilLogged(cause);
          isDown = false;

          await consuming.untilHandled('m-2');
          await consuming.untilHealth('ok');
          expect(consuming.handled).toEqual(['m-1', 'm-2']);
        }),
      ),
    );
  });
});
