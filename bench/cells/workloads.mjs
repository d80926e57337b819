import { setTimeout as sleep } from 'node:timers/promises';
import { addAnalyzed, addHistory, rateAndBuffers } from './steps.mjs';
import { ours, tenAtOnce, variant } from './variants.mjs';

export const workloadCells = {
  growth: {
    title: 'Growth from an empty table',
    description: 'A running executor has planned its statements on an empty table. Then 20,000 jobs arrive.',
    shape: { stages: true },
    variants: tenAtOnce,
    async run(rig) {
      await rig.sql('vacuum analyze');
      await rig.startWorkers();
      await rig.stage(50, { gapMs: 10 });
      await rig.until(rig.scaled(50), 5000);
      const grown = await rig.measure(async () => {
        await rig.add(20_000, { batch: 20_000 });
        await rig.until(rig.scaled(5000), 2500);
      });

      return { 'jobs/s': grown.rate, buffers: grown.buffers };
    },
  },

  priorities: {
    title: '5,000 priorities',
    description: 'A backlog of 10,000 jobs with 5,000 different priorities.',
    shape: { priorities: 5000 },
    variants: tenAtOnce,
    async run(rig) {
      await addAnalyzed(rig, 10_000);
      return rateAndBuffers(await rig.drain(3000, { limitMs: 2000 }));
    },
  },

  snapshot: {
    title: 'A held snapshot',
    description:
      'A `pg_dump` or a long report keeps dead rows from being removed while 100,000 jobs run. Then single jobs are staged.',
    shape: { stages: true },
    variants: tenAtOnce,
    async run(rig) {
      const report = await rig.connect();
      await report.query('begin isolation level repeatable read; select 1');
      await rig.pass(50_000);
      await rig.pass(50_000);
      const { p50, buffers } = await rig.trickle(10);

      return { 'p50, ms': p50, buffers };
    },
  },

  'snapshot-messages': {
    title: 'Outbox messages under a held snapshot',
    description:
      'One relay sends 20,000 messages under a held snapshot, each with a random key or with none. Before and after that, 50 single messages are added, ten a second. Figures are buffers per message. The relay has a `timeout` of 1 s, so that the leases of its claims lie in the past.',
    shape: { adapter: 'outbox', isProducerOnly: true },
    variants: [variant('ours', 'default', { hasKeys: true }), variant('ours', 'default', { note: 'no keys' })],
    async run(rig) {
      const before = await buffersPerMessage(rig);
      const report = await rig.connect();
      await report.query('begin isolation level repeatable read; select 1');
      await rig.run('add', { count: 20_000, perTransaction: 1000 });
      // The index entries of claims are dated up to two leases ahead.
      await sleep(8000);
      const held = await buffersPerMessage(rig);

      return { 'before: add()': before.add, 'before: relay': before.relay, 'add()': held.add, relay: held.relay };
    },
  },

  payloads: {
    title: 'Large payloads',
    description: 'Jobs with 500 KB of JSON are staged and then run. WAL covers both.',
    shape: { bytes: 500_000, stages: true },
    variants: tenAtOnce,
    async run(rig) {
      await rig.stage(10);
      const staged = await rig.produce('trickle', { count: 30 });
      const drained = await rig.drain(40, { limitMs: 20_000 });

      return {
        'stage: Node CPU, ms': staged.nodeMicros / 1000,
        'stage: server CPU, ms': staged.serverMicros / 1000,
        'drain: all CPU, ms': (drained.nodeMicros + drained.serverMicros) / 1000,
        'WAL bytes': staged.wal + drained.wal,
      };
    },
  },

  storm: {
    title: 'Retry storm',
    description: 'Every handler of a backlog of 5,000 jobs throws.',
    variants: tenAtOnce,
    async run(rig) {
      await addAnalyzed(rig, 5000);
      const failed = await rig.drain(5000, { fails: true, limitMs: 2000 });
      return { ...rateAndBuffers(failed), 'WAL bytes': failed.wal };
    },
  },

  'fan-in': {
    title: 'Fan-in',
    description: '100 jobs depend on 100 parents each, and one job depends on those.',
    variants: [ours],
    async run(rig) {
      await addHistory(rig, 10_000);
      await rig.addTree(100);
      const stale = await rig.drain(3000);
      await rig.sql('analyze');
      const fresh = await rig.drain(5000, { limitMs: 5000 });

      return {
        ...rateAndBuffers(fresh),
        'old statistics: jobs/s': stale.rate,
        'old statistics: buffers': stale.buffers,
      };
    },
  },

  retention: {
    title: 'Retention',
    description: 'An executor starts on a table with 60,000 expired jobs.',
    variants: [ours],
    async run(rig) {
      await rig.pass(60_000);
      await rig.sql('update durable_job set finished_at = finished_at - 31 * 86400e6');
      await rig.sql('vacuum analyze');
      await rig.startWorkers();
      const left = async () => (await rig.call('remaining')).jobs;
      for (let waited = 0; waited < 15 && (await left()) > 0; waited++) await sleep(1000);

      return { 'jobs left after 15 s': await left() };
    },
  },
};

/** Measures `outbox.add()` without a relay, and the relay as the difference. Leaves the relay running. */
async function buffersPerMessage(rig) {
  await rig.call('stopRelay');
  await rig.sql('analyze');
  const alone = await rig.run('add', { count: 50 });
  await rig.call('startRelay');
  await rig.run('add', { count: 5, gapMs: 100 });
  const relayed = await rig.run('add', { count: 50, gapMs: 100 });

  return { add: alone.buffers, relay: relayed.buffers - alone.buffers };
}
