import { expect, test } from '@jest/globals';
import { failJob } from '../dashboard/support/failed-job.ts';
import { aSubmission, buildReport, someSubmissions, useJobs } from '../support/builders.ts';
import { Operator } from './support/operator.ts';

const on = useJobs('sqlite');

/** An operator who presses Ctrl+C once the output contains `what`. */
function reader(what: string) {
  const enough = new AbortController();
  const onWrite = (text: string) => void (text.includes(what) && enough.abort());

  return new Operator(on, { interrupted: enough.signal, onWrite, isShared: true });
}

test('tail prints new jobs, finished jobs and operator actions, each once', async () => {
  const tailing = reader('last').types('tail');
  await on.jobs.submit(aSubmission({ id: 'first' }));
  await failJob(on, aSubmission({ id: 'second' }), { error: 'Error: no route to host' });
  await on.jobs.cancel('first', { actor: 'ben' });
  on.clock.advance(1000);
  await on.jobs.submit(aSubmission({ id: 'last' }));
  const { code, out } = await tailing;

  expect(code).toBe(0);
  expect(out.match(/new {2}mail\.send {2}first/g)).toHaveLength(1);
  expect(out).toMatch(/failed {2}mail\.send {2}second {2}Error: no route to host/);
  expect(out).toMatch(/cancelled {2}mail\.send {2}first/);
  expect(out).toMatch(/cancel {2}first → cancelled {2}by ben/);
});

test('tail takes filters, and with --json each line is a document', async () => {
  const tailing = reader('wanted').types('tail', '--json', '--state', 'failed', '--name', 'report.build');
  await on.jobs.submit(aSubmission({ id: 'other', definition: buildReport }));
  await failJob(on, aSubmission({ id: 'another' }));
  await failJob(on, aSubmission({ id: 'wanted', definition: buildReport }));
  const { out } = await tailing;

  const lines = out
    .trimEnd()
    .split('\n')
    .map(line => JSON.parse(line));
  expect(lines).toMatchObject([{ event: 'ended', job: { id: 'wanted', state: 'failed' } }]);
});

test('tail prints every event of a burst that is larger than a page', async () => {
  await on.jobs.submit(someSubmissions(450));
  await on.jobs.admin.cancelAll({}, { limit: 'all' });

  const { out, err } = await reader('cancelled').types('tail', '--since', '1m');

  expect(out.match(/ new {2}mail\.send/g)).toHaveLength(450);
  expect(out.match(/ cancelled {2}mail\.send/g)).toHaveLength(450);
  expect(err).toBe('');
});

test('tail prints the latest 2,000 jobs of a larger burst, and warns once that it skipped the others', async () => {
  for (const count of [1000, 1000, 1]) {
    await on.jobs.submit(someSubmissions(count));
  }
  const stop = new AbortController();
  let polls = 0;
  const onWait = () => void (++polls === 2 && stop.abort());

  const { out, err } = await new Operator(on, { interrupted: stop.signal, onWait }).types('tail', '--since', '1m');

  expect(out.match(/ new {2}mail\.send/g)).toHaveLength(2000);
  expect(err.match(/Earlier events were skipped/g)).toHaveLength(1);
});

test('tail misses nothing when a poll comes late', async () => {
  await on.jobs.submit(aSubmission({ id: 'job-1' }));
  const stop = new AbortController();
  let polls = 0;
  const onWait = async () => {
    if (++polls === 2) return stop.abort();
    await on.jobs.submit(aSubmission({ id: 'job-2' }));
    on.clock.advance(60_000);
  };
  const operator = new Operator(on, { interrupted: stop.signal, onWait, isShared: true });

  const { out } = await operator.types('tail', '--since', '1m');

  expect(out.match(/job-\d/g)).toEqual(['job-1', 'job-2']);
});
