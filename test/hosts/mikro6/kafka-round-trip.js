// The CommonJS build sends a message through Kafka, and the process then exits by itself.
const { MikroORM } = require('@mikro-orm/libsql');
const { jobEntities, Jobs } = require('mikro-orm-jobs');
const { kafka } = require('mikro-orm-jobs/kafka');
const assert = require('node:assert/strict');

async function main() {
  assert.match(require.resolve('mikro-orm-jobs/kafka'), /kafka\.cjs$/);
  const orm = await MikroORM.init({ dbName: ':memory:', entities: [...jobEntities] });
  await orm.schema.createSchema();
  const jobs = new Jobs({ orm });
  const broker = kafka({ connection: { 'bootstrap.servers': process.env.KAFKA_BROKERS } });
  const sent = { id: 'order-1', name: 'orders', version: '1', content: '{}' };

  await orm.em.fork().transactional(em => jobs.outbox.add(em, sent));
  const relay = jobs.relay({ transport: broker });
  await relay.start();
  const { promise, resolve } = Promise.withResolvers();
  const source = { group: 'billing', topics: ['orders'] };
  const consumer = await broker.consume(jobs, source, async (_, message) => resolve(message));
  const received = await promise;
  await Promise.all([consumer.stop(), relay.stop()]);
  await orm.close();

  assert.equal(received.id, sent.id);
}

void main();
