import { expect, test } from '@jest/globals';
import { aSubmission, anExecutor, buildReport, sendMail, useJobs } from '../support/builders.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);

/** Only the executors of the test are there. */
async function textWith(...given: ReadonlyArray<Parameters<typeof anExecutor>[0]>): Promise<string> {
  await on.orm.em.fork().execute('delete from durable_executor');
  for (const registration of given) {
    await on.store.register(anExecutor(registration));
  }

  return textOf((await visitor.get({ page: 'executors' })).text);
}

test('an executor is shown with what it serves', async () => {
  const text = await textWith({
    metadata: {
      definitions: [sendMail, buildReport].map(({ name, version }) => ({ name, version })),
      queues: ['mail'],
    },
  });

  expect(text).toContain('mail.send@1, report.build@2 from queue mail');
  expect(text).not.toContain('Unhandled jobs');
});

test('an executor is shown with the concurrency of each queue', async () => {
  const text = await textWith({
    metadata: { queues: ['mail', 'reports'], concurrency: 21, queueConcurrency: { mail: 20, reports: 1 } },
  });

  expect(text).toContain('0 of 21');
  expect(text).toContain('from queues mail (20 at a time), reports (1 at a time)');
});

const mail = [{ name: 'mail.send', version: '1' }];
const report = (version: string) => [{ name: 'report.build', version }];

test.each([
  ['no executor', [], 'No executor is active'],
  ['another handler', [{ metadata: { definitions: mail } }], 'Add a handler for this job to an executor'],
  ['another version', [{ metadata: { definitions: report('1') } }], 'Handlers exist for version 1 only: add one for version 2'],
  ['another queue', [{ metadata: { definitions: report('2'), queues: ['reports'] } }], 'don’t process queue default : add it to their queues'],
] as const)('jobs that no executor handles are listed with the fix: %s', async (_, executors, wayOut) => {
  await on.jobs.submit(aSubmission({ definition: buildReport }));

  const text = await textWith(...executors);
  expect(text).toMatch(/Unhandled jobs .* report\.build@2 default 1 job/);
  expect(text).toContain(wayOut);
}); // prettier-ignore
