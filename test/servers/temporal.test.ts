import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from '@jest/globals';
import { Client, type Connection } from '@temporalio/client';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { condaPrograms } from '../../scripts/conda-programs.ts';
import { freePort } from '../../scripts/postgres-server.ts';
import { jobEntities, Jobs, type Message, type Transport } from '../../src/index.ts';
import { folderOf, ServerProcess } from '../brokers/support/server-process.ts';
import { entries, samplesOf } from '../project/docs/support/pages.ts';
import { Log } from '../executor/support/log.ts';
import { eventually } from '../faults/processes/support/wait.ts';
import { createOrm, dropOrm, type TestOrm } from '../support/orm.ts';

const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-temporal-'));
let server: ServerProcess;
let sample: { transport: Transport; connection: Connection };
let orm: TestOrm;
let jobs: Jobs;
let log: Log;
let relay: ReturnType<Jobs['relay']>;

beforeAll(async () => {
  const port = String(await freePort());
  const data = path.join(folder, 'temporal.db');
  server = new ServerProcess({
    program: path.join(folderOf('temporal') ?? condaPrograms('temporal', 'temporalio-cli'), 'temporal'),
    args: ['server', 'start-dev', '--headless', '--ip', '127.0.0.1', '--port', port, '--db-filename', data],
    env: { ...process.env, TEMPORAL_VERSION_CHECK_DISABLED: '1' },
    ready: 'Metrics:',
  });
  await server.start();
  sample = await importSample(`127.0.0.1:${port}`);
});
beforeEach(async () => {
  orm = await createOrm('sqlite', jobEntities);
  log = new Log();
  jobs = new Jobs({ orm, logger: log });
  relay = jobs.relay({ transport: sample.transport });
  await relay.start();
});
afterEach(async () => {
  await relay.stop();
  await dropOrm(orm);
});
afterAll(async () => {
  await sample?.connection.close();
  await server.crash();
  fs.rmSync(folder, { recursive: true });
});

test('a message starts a workflow, with its content as the argument', async () => {
  await add({ id: 'first', content: '{"orderId":7}' });
  await untilRelayed();

  const { events } = await workflow('first').fetchHistory();
  const { workflowType, input } = events![0]!.workflowExecutionStartedEventAttributes!;
  expect(workflowType!.name).toBe('fulfil');
  expect(Buffer.from(input!.payloads![0]!.data!).toString()).toBe('{"orderId":7}');
});

test.each(['running', 'ended'])('a duplicate of a workflow that is %s counts as sent, and starts nothing', async id => {
  await add({ id });
  await untilRelayed();
  const { runId } = await workflow(id).describe();
  if (id === 'ended') await workflow(id).terminate();

  await orm.em.fork().execute('delete from durable_outbox_message');
  await add({ id });
  await untilRelayed();

  expect(await jobs.outbox.get(id)).toMatchObject({ state: 'sent', failureCount: 0 });
  expect(await workflow(id).describe()).toMatchObject({ runId });
});

test.each([
  ['exceeds the payload limit', JSON.stringify('x'.repeat(3_000_000))],
  ['is not JSON', 'order 7'],
])('a message that %s goes to review, and the rest of its batch is sent', async (id, content) => {
  await add({ id, content }, { id: `after ${id}` });
  await untilRelayed();

  expect(await jobs.outbox.get(id)).toMatchObject({ state: 'review', stopCode: 'refused' });
  expect(await workflow(`after ${id}`).describe()).toMatchObject({ type: 'fulfil' });
});

test.each([1, 5])('an outage with %i pending is reported, counts no failure, and loses nothing', async count => {
  const ids = Array.from({ length: count }, (_, index) => `outage-${count}-${index}`);
  await server.crash();

  try {
    await add(...ids.map(id => ({ id })));
    await eventually(async () => (await jobs.health()).status === 'degraded');
  } finally {
    await server.start();
  }
  await untilRelayed();

  expect(log.troubles).toContain('relay_failed');
  for (const id of ids) {
    expect(await jobs.outbox.get(id)).toMatchObject({ state: 'sent', failureCount: 0 });
    expect(await workflow(id).describe()).toMatchObject({ type: 'fulfil' });
  }
});

/** Loads the code of the manual, with only its address and import paths changed. */
function importSample(address: string): Promise<typeof sample> {
  const file = path.join(folder, 'sample.ts');
  const code = samplesOf('docs/scaling.md')[0]!
    .code.replace('localhost:7233', address)
    .replace('mikro-orm-jobs', name => entries[name]!)
    .replace('@temporalio/client', name => createRequire(import.meta.url).resolve(name));
  fs.writeFileSync(file, `${code}\nexport { connection, transport };`);

  return import(file);
}

async function add(...messages: Array<Pick<Message, 'id'> & Partial<Message>>): Promise<void> {
  await orm.em.fork().transactional(async em => {
    for (const each of messages) await jobs.outbox.add(em, { name: 'fulfil', version: '1', content: '{}', ...each });
  });
}

async function untilRelayed(): Promise<void> {
  await eventually(async () => (await jobs.outbox.counts()).pending === 0, 120_000);
}

function workflow(id: string) {
  return new Client({ connection: sample.connection }).workflow.getHandle(id);
}
