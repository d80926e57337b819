import { defineJob, defineWorkflow, Jobs, PermanentError } from '../../../src/index.ts';
import { inboxAccess, type InboxAccess } from '../../../src/unit-of-work/broker-call.ts';
import { Log } from '../../executor/support/log.ts';
import { anExecutor, type TestJobs } from '../../support/builders.ts';
import { until } from '../../support/until.ts';

/** Begins a word of every planted text. It has only letters, so that neither a URL nor an error's pattern changes it. */
export const marker = 'zqmark';
/** Begins each value that the default rule masks by its key. Texts repeat these values without a label. */
export const secret = 'zqsecret';

const [original, edited, ofMessage] = [`${secret}original`, `${secret}edited`, `${secret}message`];
/** A marked text that names its place, so that a failure says which text was shown. */
const text = (place: string, value = original) => `${marker}${place} with ${value}`;
const word = (place: string) => `${marker}${place}-${original}`;
const failure = (place: string, value = original) => {
  return new PermanentError(text(place, value), { cause: new Error(text(`${place}cause`, value)) });
};

interface Login {
  readonly user: string;
  readonly password: string;
}

const login: Login = { user: `${marker}payload`, password: original };
const limit = { key: () => `${marker}account`, concurrency: 5 };
const loginFailed = defineJob<Login>()({ name: 'login.failed', limit });
const failing = defineJob<Login>()({ name: 'login.try', onFailure: loginFailed });
const ordered = defineJob<Login>()({
  name: 'login.book',
  retry: false,
  limit: { key: () => `${marker}limit`, ordered: true },
});
const retried = defineJob<Login>()({ name: 'login.retry', retry: { base: '1h', cap: '1h' } });
const succeeding = defineJob<Login, object>()({ name: 'login.check', result: true });
const referring = defineJob<Login>()({ name: 'login.export' });
const unserved = defineJob<Login>()({ name: 'login.later', limit, onFailure: loginFailed });
const workflow = defineWorkflow<Login>()({
  name: 'login.flow',
  steps: ['fetch', 'refuse', 'members'],
  signals: { seen: true, approved: true },
});

export const definitions = [loginFailed, failing, ordered, retried, succeeding, referring, unserved, workflow];
export const messageIds = ['sent', 'refused', 'pending', 'dead', 'failing'];
export const consumer = 'billing';

/** Runs jobs, workflows and messages whose handlers write the marker and a secret into every text that is stored. */
export async function plant({ orm, clock, store }: TestJobs): Promise<void> {
  const jobs = new Jobs({ orm, clock, logger: new Log() });
  await plantJobs(jobs);
  await store.register(anExecutor({ id: 'busy' }));
  await store.tryStart({ scope: '', id: 'running' }, 'busy');
  await plantMessages(jobs, () => orm.em.fork());

  // Only tracing and earlier releases write these columns.
  const execute = (statement: string, value: string) => orm.em.fork().execute(statement, [value]);
  await execute(`update durable_job set unique_key = ? where id = 'succeeded'`, word('unique'));
  for (const table of ['durable_job', 'durable_outbox_message']) {
    await execute(`update ${table} set trace_state = ?`, `vendor=${marker}trace`);
  }
}

async function plantJobs(jobs: Jobs): Promise<void> {
  const actor = 'ben';
  const options = (id: string) => ({ id, subject: word('subject'), metadata: { [`${marker}name`]: text('metadata') } });
  const report = (job: { progress(percent: number, message: string): unknown; log(line: unknown): void }) => {
    job.progress(10, text('progress'));
    job.log(text('log'));
  };
  const handlers = [
    jobs.handler(failing, job => {
      report(job);
      throw failure('error', job.payload.password);
    }),
    jobs.handler(loginFailed, () => Promise.reject(failure('failurejob'))),
    jobs.handler(ordered, () => Promise.reject(new Error(text('ordered')))),
    jobs.handler(retried, () => Promise.reject(text('thrown'))),
    jobs.handler(succeeding, job => (report(job), { [`${marker}key`]: text('result') })),
    jobs.handler(referring, job => job.once(word('oncekey'), { ttl: '1d' }, async () => word('reference'))),
    jobs.handler(workflow, async job => {
      report(job);
      await job.step(`fetch:${word('suffix')}`, () => ({ answer: text('step') }));
      await job.waitForSignal('seen', { timeout: '1d' });
      if (job.id === 'flow-failed') {
        await job.step(`refuse:${word('failedstep')}`, () => Promise.reject(failure('steperror')));
      }
      if (job.id === 'flow-waiting') await job.waitForSignal(`approved:${word('signalname')}`, { timeout: '1d' });

      await job.transactionalStep('fetch:members', async em => {
        await job.stageBatch(em, `members:${word('batch')}`, [unserved.create(login, options('member'))]);
      });
      await job.waitForBatch(`members:${word('batch')}`, { timeout: '1d' });
    }),
  ];
  const run = () => jobs.executor({ lease: false, handlers }).runUntilIdle();

  const flows = ['flow-failed', 'flow-waiting', 'flow-batch'];
  const parent = failing.create(login, options('failed'));
  await jobs.submit([
    parent,
    unserved.create(login, { ...options('child'), after: [parent] }),
    failing.create(login, options('edited')),
    ordered.create(login, options('holder')),
    ordered.create(login, options('held')),
    retried.create(login, options('retried')),
    succeeding.create(login, options('succeeded')),
    referring.create(login, options('referring')),
    unserved.create(login, { ...options('queued'), dedupe: { key: word('dedupe') } }),
    unserved.create(login, options('cancelled')),
    unserved.create(login, options('running')),
    ...flows.map(id => workflow.create(login, options(id))),
  ]);
  await jobs.recurring.upsert('nightly', {
    cron: '0 3 * * *',
    job: unserved.create(login, { subject: word('schedule'), metadata: options('').metadata }),
  });
  await run();

  await jobs.cancel('cancelled', { actor, reason: text('reason') });
  await jobs.resurrect('edited', { actor, repaired: failing.create({ ...login, password: edited }) });
  await jobs.limits.set(`${marker}limit`, { rate: { max: 100, per: '1m' } }, { actor });
  for (const id of flows) await jobs.sendSignal(id, 'seen', { value: { note: text('signal') }, actor });
  await run();

  // These write a step's name, a search text and a group into the audit trail.
  await jobs.resurrect('flow-failed', { actor, redo: [`fetch:${word('suffix')}`] });
  await jobs.deadLetters.resurrect({ names: [loginFailed.name], text: marker }, { actor, limit: 1 });
  const { groups } = await jobs.deadLetters.groups({ names: [loginFailed.name] });
  await jobs.deadLetters.resurrect({ group: groups[0]!.id }, { actor, limit: 1 });
  await jobs.sendSignal('flow-failed', 'seen', { value: { note: text('signal') }, actor });
  await run();
}

async function plantMessages(jobs: Jobs, fork: () => TestJobs['orm']['em']): Promise<void> {
  const content = JSON.stringify({ user: `${marker}content`, token: ofMessage });
  const messageOf = (id: string) => ({ id, name: 'login.seen', version: '1', content });
  const keyOf = (id: string) => `${marker}key${id}-${ofMessage}`;
  const add = (id: string, key = keyOf(id)) => {
    return jobs.outbox.addAndFlush(fork(), messageOf(id), { key, correlationId: text('correlation', ofMessage) });
  };

  for (const id of ['sent', 'refused', 'dead', 'failing']) await add(id);
  await add('pending', keyOf('refused'));
  const relay = jobs.relay({
    pollInterval: 10,
    transport: {
      publish: async messages => {
        return messages.map(({ id }) => (id === 'refused' ? failure('send', ofMessage) : text('sent', ofMessage)));
      },
    },
  });
  await relay.start();
  const stateOf = async (id: string) => (await jobs.outbox.get(id))?.state;
  await until(async () => (await stateOf('refused')) === 'review' && (await stateOf('failing')) === 'sent');
  await relay.stop();

  const consume = (id: string, error: Error) => {
    return jobs.unitOfWork.consume(messageOf(id), consumer, () => Promise.reject(error)).catch(() => {});
  };
  await consume('failing', new Error(text('receipt', ofMessage)));
  await consume('dead', failure('letter', ofMessage));

  // A broker's consumer stores its dead letters through this call.
  const inbox = Reflect.get(jobs.unitOfWork, inboxAccess) as InboxAccess;
  const copy = { fields: { headers: { [`${marker}header`]: text('header', ofMessage) } }, body: Buffer.from(content) };
  const message = { ...messageOf('dead'), metadata: { note: text('added', ofMessage) } };
  const place = { source: consumer, position: 1, sentAt: undefined, arrivedAt: 1, isRedelivery: false };
  await inbox
    .deadLettersOf(consumer, { addresses: [] })
    .store({ message, key: keyOf('dead'), isOrdered: true, copy, ...place }, 'failed');
}
