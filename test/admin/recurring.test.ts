import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { forEachDriver } from '../support/orm.ts';
import { useSeveral } from '../faults/processes/support/several.ts';

const report = defineJob<object>()({ name: 'report.build' });

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 1);

  test('recurring jobs of all scopes are paged, with their last job and next occurrences', async () => {
    const { jobs } = hosts[0]!;
    for (const scope of ['', 'acme', 'blue']) {
      const daily = { cron: '0 3 * * *', job: report.create({}, { scope }) };
      await jobs.scope(scope).recurring.replaceAll({ daily, nightly: daily });
    }
    const made = await jobs.scope('acme').recurring.runNow('daily');

    const listed = [];
    for (let cursor: string | undefined, isMore = true; isMore;) {
      const page = await jobs.admin.recurring({ limit: 4, occurrences: 2, ...(cursor !== undefined && { cursor }) });
      listed.push(...page.recurring);
      isMore = page.next !== null;
      cursor = page.next ?? undefined;
    }

    const keys = listed.map(({ scope, id }) => `${scope}:${id}`);
    expect(keys.sort()).toEqual([':daily', ':nightly', 'acme:daily', 'acme:nightly', 'blue:daily', 'blue:nightly']);
    expect(listed.find(({ lastJobId }) => lastJobId !== null)).toMatchObject({
      scope: 'acme',
      id: 'daily',
      lastJobId: made!.id,
      lastState: 'queued',
      occurrences: [new Date('2030-01-01T03:00Z'), new Date('2030-01-02T03:00Z')],
    });
  });

  test.each([['limit', 0], ['limit', 201], ['cursor', 'x'], ['occurrences', 101], ['scope', '']])(
    'a page with an invalid %s is rejected: %j',
    async (option, value) => {
      const { admin } = hosts[0]!.jobs;
      await expect(admin.recurring({ [option]: value })).rejects.toMatchObject({ code: 'INVALID_OPTION', option });
    },
  ); // prettier-ignore
});
