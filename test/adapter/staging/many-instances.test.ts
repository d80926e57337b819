import { expect, test } from '@jest/globals';
import v8 from 'node:v8';
import vm from 'node:vm';
import { Jobs } from '../../../src/jobs.ts';
import { EventRecorder } from '../../executor/support/event-recorder.ts';
import { Log } from '../../executor/support/log.ts';
import { aSubmission, sendMail } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { until } from '../../support/until.ts';
import { useHost } from './host.ts';

forEachDriver(driver => {
  // A pooled connection can keep the async context of the code that opened or last used it.
  const host = useHost(driver, { pool: { min: 1, max: 1 } });

  test('all instances on an ORM share one subscriber, and each emits its own events', async () => {
    const { orm } = host;
    const instances = [new Jobs({ orm }), new Jobs({ orm })];
    const heard = instances.map(({ events }) => new EventRecorder(events));

    await orm.em.fork().transactional(async em => {
      for (const [index, jobs] of instances.entries()) await jobs.stage(em, aSubmission({ id: `${index}` }));
    });

    expect([...orm.config.get('subscribers')]).toHaveLength(1);
    expect(orm.em.getEventManager().getSubscribers().size).toBe(1);
    expect(heard.map(({ all }) => all)).toMatchObject([[{ id: '0' }], [{ id: '1' }]]);
  });

  test('the ORM does not retain the instances that hot reloads drop', async () => {
    v8.setFlagsFromString('--expose-gc');
    const collect = vm.runInNewContext('gc') as () => void;
    const load = async () => {
      const logger = new Log();
      const jobs = new Jobs({ orm: host.orm, logger });
      await jobs.stageAndFlush(host.orm.em.fork(), aSubmission());
      await jobs
        .executor({ handlers: [jobs.handler(sendMail, job => job.transactional(async () => {}))] })
        .runUntilIdle();
      return [new WeakRef(jobs), new WeakRef(logger)];
    };

    const dropped = [...(await load()), ...(await load())];
    await load();

    await until(() => (collect(), dropped.every(each => each.deref() === undefined)));
  });
});
