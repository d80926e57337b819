// Installing the package doesn't install Confluent's client, and both builds say that it is missing.
const { MikroORM } = require('@mikro-orm/libsql');
const { jobEntities, Jobs } = require('mikro-orm-jobs');
const assert = require('node:assert/strict');
const { once } = require('node:events');
const net = require('node:net');

async function main() {
  assert.match(require.resolve('mikro-orm-jobs/kafka'), /kafka\.cjs$/);
  const server = net.createServer(() => assert.fail('A client has connected.')).listen(0, '127.0.0.1');
  await once(server.unref(), 'listening');
  const orm = await MikroORM.init({ dbName: ':memory:', entities: [...jobEntities] });
  await orm.schema.createSchema();
  const jobs = new Jobs({ orm });

  for (const { kafka, MissingPackageError } of [
    require('mikro-orm-jobs/kafka'),
    await import('mikro-orm-jobs/kafka'),
  ]) {
    const broker = kafka({ connection: { 'bootstrap.servers': `127.0.0.1:${server.address().port}` } });
    const source = { group: 'billing', topics: ['orders'] };
    const error = await broker.consume(jobs, source, assert.fail).catch(each => each);

    assert.ok(error instanceof MissingPackageError, error);
    assert.match(error.message, /npm install @confluentinc\/kafka-javascript$/);
  }
  await orm.close();
}

void main();
