import { randomUUID } from 'node:crypto';
import { Jobs } from '../../src/index.ts';
import { TaskClient } from './client.ts';
import { openDatabase, type Place } from './database.ts';
import { enqueue, senderOf } from './jobs.ts';
import { Report } from './report.ts';
import { startServer } from './server.ts';
import { statusOf } from './status.ts';

/** Runs one operation end to end, against a local server that is busy at first and then loses a response. */
export async function demo(place: Place): Promise<void> {
  const operation = randomUUID().replaceAll('-', '');
  console.log(operation);
  setTimeout(giveUp, 18_000 - performance.now()).unref();

  const server = await startServer({ busy: 0.3, loseAnswers: 0.3 });
  const orm = await openDatabase(place, { create: 'missing' });
  const jobs = new Jobs({ orm });
  const platform = new TaskClient(server.url);
  const sender = senderOf(jobs, platform, 'demo'); // `send` doesn't serve this queue

  const store = () => enqueue(jobs, orm.em, new Report(operation, 'objects/input.txt'), 'demo');
  console.log(`stored: ${await store()}`);
  console.log(`duplicate stored: ${await store()}`);

  await sender.start();
  const { resultRef: taskId } = await jobs.wait(operation, { timeout: '1m' });
  await platform.cancel(taskId!); // this report is no longer needed
  await jobs.runNow(`${operation}:watch`); // a webhook from the platform could do this, too
  await jobs.wait(`${operation}:watch`, { timeout: '1m' });
  console.log(await statusOf(jobs, orm.em, operation));

  await sender.stop();
  await orm.close();
  server.stop();
}

function giveUp(): void {
  console.error('This takes too long. What was stored is still there: look at it with `status`.');
  process.exit(1);
}
