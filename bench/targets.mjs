/** The fewest repeats, or rounds of a paired cell, from which a ratio of times is judged. */
export const minRepeats = 3;
export const minRounds = 12;

/** How a target's value follows from our figure and the peer's, and whether `must` is a floor or a ceiling. */
export const rate = { prefers: 'higher', valueOf: (ours, peer) => ours / peer, isFloor: true };
export const latency = { prefers: 'lower', valueOf: (ours, peer) => peer / ours, isFloor: true };
const cost = { prefers: 'lower', valueOf: (ours, peer) => ours / peer, isFloor: false };
const count = { valueOf: ours => ours, isFloor: false };

/** Compares one of our variants with the peers that keep at least the job, or with all peers if it keeps nothing. */
const keeping = (setting, keep) => ({
  ours: `ours, ${setting}, ${keep} kept`,
  isPeer: peer => keep === 'nothing' || peer.keep !== 'nothing',
});

/** Of the hand-written pipelines, only the one with pg-boss also completes a job in the handler's transaction. */
const byHand = { baseline: 'pg-boss' };
const batched = { ours: 'ours, batches of 50' };

/** For a figure that needs only one repeat, but that depends on the machine or its load. */
const advisory = { isEnforced: false };

export const phases = [
  ['Consume', 'consume: messages/s'],
  ['Run', 'run: jobs/s'],
  ['From NATS to the effect', 'broker: messages/s'],
];

/** Ratios to the best peer on the same database. A missed `must` is reported, but fails a run only if it `isEnforced`. */
export const mainTargets = [
  target('Consume a message', 'pipeline', 'consume: messages/s', rate, 0.95, 1.3, byHand),
  target('Node CPU per consumed message', 'pipeline', 'consume: Node CPU, µs', cost, 1.5, 1, byHand),
  target("Run the message's job", 'pipeline', 'run: jobs/s', rate, 0.9, 1.2, byHand),
  target('From NATS to the effect', 'pipeline', 'broker: messages/s', rate, undefined, undefined, byHand),
  ...phases.map(([phase, figure]) => target(`${phase} at 1 ms`, 'pipeline-1ms', figure, rate, undefined, undefined, byHand)),
  target('Consume at 2 ms', 'pipeline-2ms', 'consume: messages/s', rate, 1, 1.15, byHand),
  target('Run at 2 ms', 'pipeline-2ms', 'run: jobs/s', rate, 1.05, 1.2, byHand),
  target('From NATS to the effect at 2 ms', 'pipeline-2ms', 'broker: messages/s', rate, 1, undefined, byHand),
  ...['1', '2'].flatMap(ms => phases.map(([phase, figure]) =>
    target(`${phase} at ${ms} ms`, `pipeline-${ms}ms`, figure, rate, undefined, undefined, { baseline: 'graphile-worker' }))),
  target("From NATS to the effect at 1 ms, MikroORM's default pool", 'pipeline-1ms', 'broker: messages/s', rate, undefined, undefined, { ours: 'ours, default pool', baseline: 'pg-boss, default pool' }),
  ...batchTargets('pipeline', 50, { singles: [6, 9], batches: [0.55, 0.85] }),
  ...batchTargets('pipeline-1ms', 50, { place: ' at 1 ms' }),
  ...batchTargets('batch-sizes', 10),
  ...batchTargets('batch-sizes', 200),
  target('A lone message with batch handlers', 'lone-message', 'lone message: p50, ms', latency, 0.9, 1, { ...batched, baseline: 'ours' }),
  target('A lone message with batch handlers, after a backlog', 'pipeline', 'lone message: p50, ms', latency, 0.9, 1, { ...batched, baseline: 'ours' }),
  target('From Kafka to the effect', 'kafka', 'broker: messages/s', rate, 0.7, 1, byHand),
  target('From Kafka to the effect at 2 ms', 'kafka-2ms', 'broker: messages/s', rate, 1.1, 1.6, byHand),
  target('From Kafka to the effect, batches of 50 ÷ single messages', 'kafka', 'broker: messages/s', rate, 6, 12, { ...batched, ...byHand }),
  target('From Kafka to the effect, batches of 50 ÷ batches', 'kafka', 'broker: messages/s', rate, undefined, undefined, { ...batched, baseline: 'pg-boss, batches of 50' }),
  target('Default drain, ten jobs at once, own ids', 'drain', 'jobs/s', rate, 1.6, 1.8),
  target('Default drain at 2 ms', 'drain-2ms', 'jobs/s', rate, 1.4, 1.75),
  target('Node CPU per job in the default drain', 'drain', 'Node CPU, µs', cost, 1, 0.6, { isPeer: peer => peer.system === 'pg-boss' }),
  target('Default drain on MikroORM 6', 'backlog', 'jobs/s', rate, 0.9, 1, { ours: 'ours, MikroORM 6', baseline: 'ours' }),
  target('Twenty queues of two slots', 'queues', 'jobs/s', rate, 0.6, 0.9, { ours: 'ours, 2 slots per queue', baseline: 'ours, 40 shared slots' }),
  target('Burst after a quiet period', 'burst', 'jobs/s', rate, 1.2, 2),
  target('Backlog of 200 definitions', 'definitions', 'jobs/s', rate, 0.95, 1.2),
  target('Start of a job staged in another process', 'latency', 'p50, ms', latency, 0.6, 0.7),
  target('Start of a staged job at 2 ms', 'latency-2ms', 'p50, ms', latency, 0.8, 1),
  target('Server CPU at five jobs a second', 'low-rate', 'server CPU, µs', cost, 1.1, 0.8),
  target('Round trips until a staged job starts', 'round-trips', 'round trips', count, 2.3, 2, advisory),
  target('SQLite, default options', 'sqlite', 'jobs/s', rate, 2.5, 5),
  target('Default drain on MySQL', 'mysql', 'jobs/s', rate, 1, 2, { ours: 'ours, on MySQL' }),
  target('Default drain on MariaDB', 'mysql', 'jobs/s', rate, 1, 2, { ours: 'ours, on MariaDB' }),
  target('Resident memory in the default drain', 'backlog', 'peak memory, MiB', cost, 1.2, 1, { isCount: true, ...advisory }),
  target('Stage', 'stage', 'jobs/s', rate, 1, 1.2),
  target('Submit', 'submit', 'jobs/s', rate, 0.9, 1.2),
  target('Bulk insert', 'bulk', 'jobs/s', rate, 1, 1.5),
  target('Tuned drain, everything kept', 'tuned', 'jobs/s', rate, 0.65, 0.85, keeping('tuned', 'everything')),
  target('Tuned drain, job kept', 'tuned', 'jobs/s', rate, 0.8, 1, keeping('tuned', 'job')),
  target('Tuned drain, nothing kept', 'tuned', 'jobs/s', rate, 0.7, 0.9, keeping('tuned', 'nothing')),
  target('Handlers that write, everything kept', 'writing', 'jobs/s', rate, 0.75, 0.95, keeping('tuned for writes', 'everything')),
  target('Handlers that write, nothing kept', 'writing', 'jobs/s', rate, 0.65, 0.95, keeping('tuned for writes', 'nothing')),
  target('`job.transactional()`', 'transactional', 'jobs/s', rate, 1, 1.3, { ours: 'ours, transactional' }),
  target('Drain with a concurrency per key', 'limits', 'jobs/s', rate, 0.75, 1, { ours: 'ours, two per key', isPeer: peer => !peer.name.includes('400') }),
]; // prettier-ignore

/** Limits on the cost per job under production conditions. Counts hardly depend on the machine, so one repeat is enough. */
export const conditionTargets = [
  target('Consume a message: statements', 'pipeline', 'consume: statements', count, 6.5),
  target("Run the message's job: statements", 'pipeline', 'run: statements', count, 6.5),
  target('Consume, batches of 50: statements', 'pipeline', 'consume: statements', count, 0.25, undefined, batched),
  target('Run, batches of 50: statements', 'pipeline', 'run: statements', count, 0.25, undefined, batched),
  target('From NATS to the effect, batches of 50: statements', 'pipeline', 'broker: statements', count, 1, undefined, batched),
  target('200,000 batched messages and jobs: heap growth, MiB', 'batch-heap', 'growth, MiB', count, 3, undefined, batched),
  target('An idle Kafka consumer: CPU, % of a core', 'kafka-idle', 'CPU, % of a core', count, 1, undefined, advisory),
  ...['50 backlogs', '8 compressed backlogs', '8 backlogs of 1 MB records'].map(note =>
    target(`A quiet Kafka partition beside ${note}: longest wait, s`, 'kafka-backlog', 'longest wait, s', count, 5, undefined, { ours: `ours, ${note}`, ...advisory })),
  ...['8 backlogs', '50 backlogs'].map(note =>
    target(`A quiet Kafka partition beside ${note}, handlers of 200 ms: longest wait, s`, 'kafka-backlog', 'longest wait, s', count, 10, undefined, { ours: `ours, ${note}, handlers of 200 ms`, ...advisory })),
  ...['1 partition', '8 partitions', '256 partitions', '8 partitions of 500 kB records'].map(note =>
    target(`A Kafka backlog in ${note}: fetched ÷ handled`, 'kafka-fetched', 'fetched ÷ handled', count, 2, undefined, { ours: `ours, ${note}` })),
  target('256 Kafka partitions with a backlog: RSS, MB', 'kafka-backlog', 'RSS, MB', count, 300, undefined, { ours: 'ours, 255 backlogs of 2 kB records', ...advisory }),
  ...['', ', behind a failing record'].flatMap(note => [
    target(`A million Kafka records${note}: heap growth, MiB`, 'kafka-memory', 'heap growth, MiB', count, 3, undefined, { ours: `ours${note}` }),
    target(`A million Kafka records${note}: RSS growth, MiB`, 'kafka-memory', 'RSS growth, MiB', count, 30, undefined, { ours: `ours${note}`, ...advisory }),
  ]),
  target('Default drain: statements', 'drain', 'statements', count, 0.3),
  target('Default drain: WAL bytes', 'backlog', 'WAL bytes', count, 3300),
  target('Default drain: server CPU', 'drain', 'server CPU, µs', cost, 1.2),
  target('Default drain on MySQL: rate', 'mysql', 'jobs/s', rate, 0.17, 0.4, { ours: 'ours, on MySQL', baseline: 'ours, on PostgreSQL' }),
  target('Default drain on MariaDB: rate', 'mysql', 'jobs/s', rate, 0.28, 0.4, { ours: 'ours, on MariaDB', baseline: 'ours, on PostgreSQL' }),
  target('Jobs with a small result: rate', 'features', 'jobs/s', rate, 0.85, undefined, { ours: 'ours, with a result', baseline: 'ours' }),
  target('Concurrency per key: rate', 'limits', 'jobs/s', rate, 0.36, 0.5, { ours: 'ours, two per key', baseline: 'ours' }),
  target('Contended keys: starts over the limit', 'limits-contended', 'starts over the limit', count, 0, undefined, { ours: 'ours, two per key' }),
  target('Behind a full key: latency', 'limits-full-key', 'p50, ms', cost, 2, undefined, { ours: 'ours, behind a full key', baseline: 'ours, empty queue' }),
  target('Rate limit: rate used, %', 'limits-rate', 'rate used, %', count, 95, undefined, { isFloor: true, ...advisory }),
  target('Rate limit: statements per second while waiting', 'limits-rate', 'waiting: statements/s', count, 5),
  target('One long job: steps per second', 'steps-long', 'steps/s', rate, 1.5),
  target('One long job: statements per step', 'steps-long', 'statements', count, 1.05),
  target('Concurrent jobs: steps per second', 'steps-concurrent', 'steps/s', rate, 1.5),
  target('Short jobs: steps per second', 'steps-short', 'steps/s', rate, 1.2),
  target('Transactional steps per second', 'steps-transactional', 'steps/s', rate, 0.9, 1.1),
  target('Transactional steps: statements, with the insert', 'steps-transactional', 'statements', count, 4.25),
  target('Large batch: attempts of the owner', 'steps-batch', "owner's attempts", count, 2),
  target('Large batch: statements per member', 'steps-batch', 'statements', count, 0.1),
  target('A million rows: heap growth, MiB', 'steps-heap', 'growth, MiB', count, 10, undefined, { ours: 'ours, iterate' }),
  target('100,000 suspensions: heap growth, MiB', 'steps-heap', 'growth, MiB', count, 10, undefined, { ours: 'ours, suspensions' }),
  target('200,000 `consume()` calls: heap growth, MiB', 'consume-heap', 'growth, MiB', count, 3),
  ...['in a unit', 'in a transaction'].flatMap(place => [
    target(`Typed message ${place}: extra statements`, 'typed-message', 'extra statements', count, 0, undefined, { ours: `ours, ${place}` }),
    target(`Typed message ${place}: Node CPU ÷ plain`, 'typed-message', 'Node CPU, typed ÷ plain', count, 1.1, undefined, { ours: `ours, ${place}`, isCount: false }),
  ]),
  target('Burst: buffers', 'burst', 'buffers', count, 45),
  target('200 definitions, backlog: buffers', 'definitions', 'buffers', count, 130),
  target('200 definitions, backlog: WAL bytes', 'definitions', 'WAL bytes', count, 2500),
  target('200 definitions, single job: buffers', 'definitions', 'single job: buffers', count, 500),
  target('200 definitions, single job: latency', 'definitions', 'single job: p50, ms', cost, 2),
  target('Growth from an empty table: buffers', 'growth', 'buffers', count, 45),
  target('5,000 priorities: buffers', 'priorities', 'buffers', count, 120),
  target('Held snapshot, single job: buffers', 'snapshot', 'buffers', count, 2000),
  target('Held snapshot, `outbox.add()`: buffers', 'snapshot-messages', 'add()', count, 50),
  target('Held snapshot, relay: buffers', 'snapshot-messages', 'relay', count, 1000),
  target('Large payloads: WAL bytes', 'payloads', 'WAL bytes', cost, 1.2, undefined, { isCount: true }),
  target('Retry storm: buffers', 'storm', 'buffers', count, 60),
  target('Fan-in: buffers', 'fan-in', 'buffers', count, 150),
  target('Retention: jobs left after 15 s', 'retention', 'jobs left after 15 s', count, 0, undefined, advisory),
  target('Network delay: slots busy', 'network', 'slots busy, %', rate, 0.87),
  target('4 executors: busiest ÷ mean', 'executors-4', 'busiest executor ÷ mean', count, 1.5, undefined, advisory),
  target('16 executors, single job: statements', 'executors-16', 'single job: statements', count, 25),
  target('16 executors, single job: lease renewals', 'executors-16', 'single job: lease renewals', count, 0.5),
  target('Executors of other queues: statements', 'bystanders', 'statements', count, 0.5),
]; // prettier-ignore

export const targets = [...mainTargets, ...conditionTargets];

/** Both ratios of each phase: to single messages and to batches with pg-boss. The limits, `[must, goal]`, are for the whole pipeline. */
function batchTargets(cell, size, { singles = [], batches = [], place = '' } = {}) {
  const note = `batches of ${size}`;
  const baselines = [
    ['single messages', 'pg-boss', singles],
    ['batches', `pg-boss, ${note}`, batches],
  ];

  return baselines.flatMap(([divisor, baseline, limits]) =>
    phases.map(([phase, figure]) => {
      const [must, goal] = figure.startsWith('broker') ? limits : [];
      return target(`${phase}${place}, ${note} ÷ ${divisor}`, cell, figure, rate, must, goal, {
        ours: `ours, ${note}`,
        baseline,
      });
    }),
  );
}

function target(name, cell, figure, kind, must, goal, { isCount = kind === count, ...overrides } = {}) {
  return {
    name,
    cell,
    figure,
    ...kind,
    must,
    goal,
    ours: 'ours',
    isPeer: () => true,
    isCount,
    isEnforced: isCount,
    ...overrides,
  };
}
