// Installing the package doesn't install Confluent's client, and both builds say that it is missing.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const net = require('node:net');

async function main() {
  assert.match(require.resolve('mikro-orm-jobs/kafka'), /kafka\.cjs$/);
  const server = net.createServer(() => assert.fail('A client has connected.')).listen(0, '127.0.0.1');
  await once(server.unref(), 'listening');

  for (const { kafka, MissingPackageError } of [
    require('mikro-orm-jobs/kafka'),
    await import('mikro-orm-jobs/kafka'),
  ]) {
    const broker = kafka({ connection: { 'bootstrap.servers': `127.0.0.1:${server.address().port}` } });
    const jobs = { unitOfWork: { consume: assert.fail } };
    const source = { group: 'billing', topics: ['orders'], keepDeadLetters: false };
    const error = await broker.consume(jobs, source, assert.fail).catch(each => each);

    assert.ok(error instanceof MissingPackageError, error);
    assert.match(error.message, /npm install @confluentinc\/kafka-javascript$/);
  }
}

void main();
