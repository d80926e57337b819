import { beforeEach, expect, test } from '@jest/globals';
import type { JobsEvent } from '../../src/core/events/events.ts';
import type { JobControl } from '../../src/admin/jobs/job-control.ts';
import { useSeveral } from '../faults/processes/support/several.ts';
import { aSubmission, buildReport } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 1);
  const jobs = () => hosts[0]!.jobs;
  beforeEach(() => jobs().store.register({ id: 'e', name: 'e', host: 'h', leaseUntil: null, metadata: {} }));

  const key = (id: string) => ({ scope: '', id });
  const statesOf = async (...ids: string[]) => (await Promise.all(ids.map(id => jobs().get(id)))).map(job => job?.state);

  /**
   * `charge` has failed, so `receipt` and the `report` after it were cancelled; `mail` was cancelled by an operator.
   */
  async function aFailedOrder(prefix = ''): Promise<void> {
    const ids = ['charge', 'receipt', 'report', 'mail'].map(id => prefix + id);
    const [charge, receipt, report, mail] = ids as [string, string, string, string];
    await jobs().submit([
      aSubmission({ id: charge }),
      aSubmission({ id: receipt, after: [key(charge)] }),
      aSubmission({ id: report, after: [key(receipt)] }),
      aSubmission({ id: mail, after: [key(charge)] }),
    ]);
    await jobs().cancel(mail);
    const attempt = (await jobs().store.tryStart(key(charge), 'e'))!;
    await jobs().store.settle([{ ...attempt, progress: null, outcome: 'failed', failureReason: 'timeout', error: 'busy' }]);
  }

  async function eventsOf(work: () => Promise<unknown>): Promise<Array<Partial<JobsEvent & { id: string }>>> {
    const events: JobsEvent[] = [];
    const stop = jobs().events.subscribe(event => void events.push(event));
    await work();
    stop();
    return events as never;
  }

  test('`children: false` leaves the children cancelled, and a second retry requeues them', async () => {
    await aFailedOrder();

    const alone = await eventsOf(async () => expect(await jobs().retry('charge', { children: false })).toBe('queued'));
    const later = await eventsOf(async () => {
      expect(await jobs().retry('charge', { actor: 'ann' })).toBe('not_finished');
    });

    expect(alone.map(({ event }) => event)).toEqual(['job_retried']);
    const back = later.map(({ event, id }) => `${event} ${id}`).sort();
    expect(back).toEqual(['job_retried receipt', 'job_retried report']);
    expect(await statesOf('charge', 'receipt', 'report', 'mail')).toEqual(['queued', 'awaiting', 'awaiting', 'cancelled']);
  });

  test.each<[string, (control: JobControl) => Promise<string>]>([
    ['a retry', control => control.retry('charge')],
    ['a resurrection', control => control.resurrect('charge', { queue: 'careful' })],
  ])('%s requeues all children in one call, and is rolled back with an enclosing transaction', async (_, bringBack) => {
    await aFailedOrder();
    const heard: string[] = [];

    const events = await eventsOf(async () => {
      const undone = hosts[0]!.orm.em.fork().transactional(async em => {
        expect(await bringBack(jobs().in(em))).toBe('queued');
        heard.push(...(await Promise.all(['receipt', 'report'].map(id => jobs().in(em).get(id)))).map(job => job!.state));
        throw new Error('no longer wanted');
      });
      await expect(undone).rejects.toThrow('no longer wanted');
    });
    const before = await statesOf('charge', 'receipt', 'report', 'mail');
    await hosts[0]!.orm.em.fork().transactional(async em => bringBack(jobs().in(em)));

    expect([heard, events]).toEqual([['awaiting', 'awaiting'], []]);
    expect(before).toEqual(['failed', 'cancelled', 'cancelled', 'cancelled']);
    expect(await statesOf('charge', 'receipt', 'report', 'mail')).toEqual(['queued', 'awaiting', 'awaiting', 'cancelled']);
    expect(await jobs().get('receipt')).toMatchObject({ queue: 'default' });
  });

  test('children of a job marked as succeeded can run immediately', async () => {
    await aFailedOrder();

    const events = await eventsOf(() => jobs().markSucceeded('charge'));

    expect(events.map(({ event }) => event)).toEqual(['job_marked_succeeded', 'job_retried', 'job_retried']);
    expect(await statesOf('charge', 'receipt', 'report', 'mail')).toEqual(['succeeded', 'queued', 'awaiting', 'cancelled']);
  });

  test('a bulk retry and its preview count the children that it requeues, whether or not they match the filter', async () => {
    await aFailedOrder('a-');
    await aFailedOrder('b-');

    const retry = (includeCancelled: boolean, preview = false) => {
      const filter = { includeCancelled, reasons: ['timeout', 'cancelled_by_parent'] } as const;
      return jobs().deadLetters.retry(filter, { limit: 9, preview });
    };
    expect(await retry(false, true)).toEqual({ matched: 2, affected: 2, dependents: 4 });
    expect(await retry(false)).toEqual({ matched: 2, affected: 2, dependents: 4 });
    expect(await statesOf('a-charge', 'a-receipt', 'a-report', 'b-report')).toEqual(['queued', ...Array(3).fill('awaiting')]);

    await aFailedOrder('c-');
    expect(await retry(true, true)).toEqual({ matched: 3, affected: 3 });
    expect(await retry(true)).toEqual({ matched: 3, affected: 3 });
    expect(await statesOf('c-charge', 'c-receipt', 'c-report', 'c-mail')).toEqual(['queued', 'awaiting', 'awaiting', 'cancelled']);
  });

  test('a repair from another definition changes neither the job nor its children', async () => {
    await aFailedOrder();
    await jobs().markSucceeded('charge', { children: false });

    const repaired = buildReport.create({});
    await expect(jobs().resurrect('charge', { repaired })).rejects.toMatchObject({ code: 'REPAIR_MISMATCH' });

    expect(await statesOf('receipt')).toEqual(['cancelled']);
  });
}); // prettier-ignore
