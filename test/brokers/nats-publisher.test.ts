import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { inspect } from 'node:util';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { jetstreamManager, type JetStreamManager } from '@nats-io/jetstream';
import { connect, type NatsConnection } from '@nats-io/transport-node';
import { freePort } from '../../scripts/postgres-server.ts';
import type { OutgoingMessage } from '../../src/core/messages/transport.ts';
import { nats, type Nats } from '../../src/transports/nats/index.ts';
import { aMessage } from '../relay/world.ts';
import { describeWith } from '../support/describe-with.ts';
import { NatsServer } from './support/nats-server.ts';
import { ServerProcess } from './support/server-process.ts';

const programs = NatsServer.find();
const password = 'top-secret';
const accounts = {
  SHOP: {
    jetstream: 'enabled',
    users: [
      { user: 'admin', password },
      { user: 'restricted', password, permissions: { publish: ['order.>', '$JS.API.>'] } },
      { user: 'publish-only', password, permissions: { publish: ['order.>', 'mail.>'] } },
      { user: 'no-inbox', password, permissions: { subscribe: ['replies.>'] } },
    ],
  },
  PLAIN: { users: [{ user: 'no-jetstream', password }] },
};

describeWith('nats-server', programs !== null)('publishing to NATS', () => {
  let folder: string;
  let servers: string;
  let server: ServerProcess;
  let admin: NatsConnection;
  let manager: JetStreamManager;
  const brokers: Nats[] = [];

  beforeAll(async () => {
    folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-nats-'));
    servers = `127.0.0.1:${await freePort()}`;
    const config = path.join(folder, 'nats.conf');
    fs.writeFileSync(config, JSON.stringify({ listen: servers, jetstream: { store_dir: folder }, accounts }, null, 1));
    const program = path.join(programs!, 'nats-server');
    server = new ServerProcess({ program, args: ['-c', config], ready: 'Server is ready' });
    await server.start();
  });
  beforeEach(async () => {
    admin = await connect({ servers, user: 'admin', pass: password });
    manager = await jetstreamManager(admin);
    await manager.streams.add({ name: 'events', subjects: ['order.>', 'invoice.>'] });
  });
  afterEach(async () => {
    await Promise.all(brokers.splice(0).map(broker => broker.close()));
    await manager.streams.delete('events');
    await admin.close();
  });
  afterAll(async () => {
    await server.crash();
    fs.rmSync(folder, { recursive: true, force: true });
  });

  const publish = (user: string, subjects: readonly string[], options = {}) => {
    const broker = nats({ connection: { servers, user, pass: password, ...options } });
    brokers.push(broker);
    return broker.publish(subjects.map(outgoing), new AbortController().signal);
  };
  const subscribe = async (subject: string, reply?: string) => {
    admin.subscribe(subject, { callback: (_, request) => void (reply !== undefined && request.respond(reply)) });
    await admin.flush();
  };
  const refusal = (text: string) => expect.objectContaining({ message: expect.stringContaining(text) });

  test('a denied subject refuses its own messages, and the rest of the batch is stored', async () => {
    const answers = await publish('restricted', ['invoice.sent', 'order.placed', 'invoice.sent', 'invoice."a\\b"']);

    const denied = refusal('may not publish to "invoice.sent"');
    expect(answers).toEqual([denied, 'events:1', denied, refusal('may not publish')]);
  });

  test('a plain subscriber neither confirms a message nor stalls the batch', async () => {
    const replies = [undefined, '', 'ok', 'null', '{"status":"busy"}', '{"stream":"a"}', '{"seq":1}', '{"error":"no"}'];
    for (const [index, reply] of replies.entries()) await subscribe(`mail.${index}`, reply);

    const answers = await publish('admin', [...replies.map((_, index) => `mail.${index}`), 'order.placed']);

    expect(answers).toEqual([...replies.map(() => refusal('No stream matches')), 'events:1']);
  });

  test("a subscriber's reply doesn't hide the confirmation that follows it", async () => {
    admin.subscribe('forwarded', {
      callback: (_, request) => {
        request.respond('{"status":"busy"}');
        admin.publish('order.placed', request.data, { reply: request.reply! });
      },
    });
    await manager.streams.add({ name: 'silent', subjects: ['forwarded'], no_ack: true });

    expect(await publish('admin', ['forwarded'])).toEqual(['events:1']);
  });

  test('a duplicate counts as stored only if the stream names its position', async () => {
    await subscribe('replicated', '{"stream":"events","seq":0,"duplicate":true}');
    await publish('admin', ['order.placed']);

    expect(await publish('admin', ['order.placed', 'replicated'])).toEqual(['events:1', refusal('has not stored')]);
  });

  test('a user without stream lookup permission still gets a result for each message', async () => {
    await subscribe('mail.heard');

    const answers = await publish('publish-only', ['mail.heard', 'mail.unheard']);

    expect(answers).toEqual([refusal('No stream confirmed'), refusal('No stream confirmed')]);
  });

  test('a batch is rejected if JetStream is unavailable, or its replies are denied', async () => {
    await expect(publish('no-jetstream', ['order.placed'])).rejects.toThrow('JetStream is unavailable');
    expect(await publish('no-inbox', ['order.placed'], { inboxPrefix: 'replies' })).toEqual(['events:1']);
    await expect(publish('no-inbox', ['order.placed'])).rejects.toThrow('Permissions Violation for Subscription');
  });

  test('no error contains a password', async () => {
    const url = `nats://admin:${password}@${servers}`;
    const attempts = [
      async () => nats(url as never),
      async () => nats({ url } as never),
      async () => nats({ connection: url as never }),
      () => publish('admin', ['order.placed'], { servers: `nats://admin:${password}@[` }),
      () => publish('unknown', ['order.placed']),
    ];

    for (const attempt of attempts) {
      const error: unknown = await attempt().catch((thrown: unknown) => thrown);
      expect(error).toHaveProperty('message');
      expect(inspect(error, { depth: null })).not.toContain(password);
    }
  });
});

function outgoing(destination: string, index: number): OutgoingMessage {
  const metadata = { key: null, correlationId: null, traceParent: null, traceState: null };
  return { ...aMessage({ id: `m-${index}` }), ...metadata, document: '{}', destination };
}
