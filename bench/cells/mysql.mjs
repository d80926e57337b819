import { drainBacklog, rateAndCpu } from './steps.mjs';
import { variant } from './variants.mjs';

const servers = [
  { database: 'mysql', note: 'on MySQL' },
  { database: 'mariadb', note: 'on MariaDB' },
];

export const mysqlCells = {
  mysql: {
    title: 'MySQL and MariaDB',
    description:
      'The default drain, with a backlog of 10,000 jobs. Sidequest generates its ids. By default it runs jobs in worker threads and sleeps 100 ms whenever its slots are full, so here it runs them inline and sleeps 1 ms.',
    shape: { hasOwnIds: true, hasApplication: true },
    variants: [
      variant('ours', 'default', { note: 'on PostgreSQL' }),
      ...servers.flatMap(server => [variant('ours', 'default', server), variant('sidequest', 'inline', server)]),
    ],
    async run(rig, { keep }) {
      await rig.add(10_000);
      await rig.sql('analyze');
      return rateAndCpu(await drainBacklog(rig, keep, 10_000, { limitMs: 4000 }));
    },
  },

  'mysql-latency': {
    title: 'Start latency on MySQL and MariaDB',
    description:
      'The producer stages a job every 300 ms on average. These servers have no notifications, so the executor in another process finds it with its next poll.',
    shape: { hasOwnIds: true },
    variants: servers.map(server => variant('ours', 'default', server)),
    async run(rig) {
      const { p50, p95 } = await rig.trickle(40, { gapMs: 300 });
      return { 'p50, ms': p50, 'p95, ms': p95 };
    },
  },
};
