import { Random } from '../../support/property.ts';
import { brokerKinds, type Defect, type Sent, type Setback, type Setup } from './setup.ts';
import { World } from './world.ts';

const allSetbacks: readonly Setback[] = ['fail', 'fail', 'snooze', 'snooze', 'slow', 'crash'];

/** Runs the scenario of a seed: random events, a recovery from them, a fix with a replay, and sometimes a lasting problem. */
export async function runSeed(seed: number, onEnd: (history: readonly string[]) => void = () => {}): Promise<void> {
  const random = new Random(seed);
  // A flood takes as long as ten other seeds, and must reach one consumer.
  const isFlooded = seed % 200 >= 197;
  const forFlood = isFlooded && { replicas: 1, hasKeys: true, maxAckPending: 1000, deliveryLimit: Infinity };
  const world = new World({ ...setupFor(seed, random), ...forFlood }, random);
  try {
    await world.run(async () => {
      await causeTrouble(world);
      await recover(world);
      await fixAndReplay(world);
      if (isFlooded) await causeProblem(world, flood);
      else if (random.chance(0.2)) await causeProblem(world, random.oneOf(problems));
      await checkEnd(world);
    });
  } catch (error) {
    const command = `npm test -- --suite simulation --seed ${seed}`;
    throw new Error(`Seed ${seed}: ${(error as Error).message}\nFor the whole history, run: ${command}`);
  } finally {
    onEnd(world.rules.history);
  }
}

function setupFor(seed: number, random: Random): Setup {
  const broker = brokerKinds[seed % brokerKinds.length]!;
  const lowLimits = { redelivering: [7, 9], delaying: [1, 2, 4], partitioned: [Infinity] }[broker];

  return {
    broker,
    replicas: random.integer(1, 3),
    hasKeys: random.chance(0.85),
    maxAckPending: broker === 'delaying' && random.chance(0.2) ? 1 : 1000,
    deliveryLimit: random.chance(0.35) ? random.oneOf(lowLimits) : Infinity,
    holdLimitMs: random.oneOf([20_000, 600_000]),
    partitions: random.integer(1, 3),
    concurrency: random.oneOf([1, 2, 4, 10]),
    batchSize: random.oneOf([1, 1, 2, 5]),
    poolSize: random.oneOf([4, 20]),
    maxFailures: random.integer(0, 3),
  };
}

/** Each seed uses only some kinds of trouble, so that those meet each other often. */
async function causeTrouble(world: World): Promise<void> {
  const { random, time, broker, rules } = world;
  const someOf = <T>(all: readonly T[]) => [random.oneOf(all), ...all.filter(() => random.chance(0.4))];
  const keys = world.setup.hasKeys ? someOf([null, 'a', 'b', 'c', 'd']) : [null];
  const setbacks = someOf(allSetbacks);
  const defects = someOf<Defect>([
    'failing',
    'failing',
    'rejected',
    'unstorable',
    'unreadable',
    'snoozing',
    'refused',
    'filtered',
  ]);
  const aReplica = () => random.oneOf(world.replicas);
  const aMessage = () => random.oneOf(world.messages);
  const aWhile = () => random.oneOf([20, 1000, 8000, 70_000]);

  const sendSome = () =>
    random.array(1, 6, () =>
      world.send({
        key: random.oneOf(keys),
        tenant: random.oneOf(['acme', 'acme', 'globex']),
        setbacks: random.chance(0.25) ? random.array(1, 2, () => random.oneOf(setbacks)) : [],
        defect: random.chance(0.2) ? random.oneOf(defects) : null,
      }),
    );
  const outages: Array<Promise<void>> = [];
  const databaseOutage = (reach: 'down' | 'silent') => () => {
    world.setDatabase(reach, random.chance(0.5) ? world.replicas : [aReplica()]);
    outages.push(time.sleep(aWhile()).then(() => world.setDatabase('up')));
  };
  const events = someOf<() => unknown>([
    databaseOutage('down'),
    databaseOutage('silent'),
    () => {
      world.setBroker('down');
      outages.push(time.sleep(aWhile()).then(() => world.setBroker('up')));
    },
    () => world.breakConnection(aReplica()),
    () => world.failToStore(random.integer(1, 3)),
    () => broker.rebalance(),
    () => broker.restartPositions(),
    () => aReplica().crash(),
    () => aReplica().stop(),
    () => (aReplica().stop(), sendSome()),
    () => world.replay(),
    () => world.replay(someOf(world.messages).slice(1)),
    () => world.discard(aMessage()),
    () => world.messages.forEach(sent => world.discard(sent)),
    () => {
      const duplicate = aMessage();
      rules.note(null, `${duplicate.label} is sent again`);
      rules.fateOf(duplicate).isDuplicated = true;
      broker.publish(duplicate);
    },
    () => {
      const original = aMessage();
      if (rules.fateOf(original).hasEffect) world.send({ id: original.id, key: original.key, defect: 'conflicting' });
    },
  ]);

  const fixAt = random.integer(1, 30);
  sendSome();
  for (let left = random.integer(4, 16); left > 0; left--) {
    await time.sleep(random.integer(0, random.oneOf([30, 400, 6000])));
    (random.chance(0.3) ? sendSome : random.oneOf(events))();
    // Otherwise, every replay among these events would only be rejected again.
    if (left === fixAt) world.fix();
  }
  await Promise.all(outages);
}

/** With the broker and the database back, only the messages' defects may hold up work, and only that of their keys. */
async function recover(world: World): Promise<void> {
  const { setup, broker, database, rules } = world;
  const isBlocked = ({ defect }: Sent) => defect === 'unstorable';
  const isStuck = (sent: Sent) => ['snoozing', 'refused'].includes(world.defectOf(sent)!) || isBlocked(sent);
  const sharesKey = (a: Sent, b: Sent) => a === b || (a.key !== null && a.key === b.key);
  const sharesLine = (a: Sent, b: Sent) => sharesKey(a, b) || setup.maxAckPending === 1;
  const isHealthy = (sent: Sent) => !world.messages.some(other => isStuck(other) && sharesLine(sent, other));
  const isHeld = (sent: Sent) => world.messages.some(other => sharesKey(sent, other) && database.isHolding(other));
  const isQueued = (sent: Sent) =>
    !rules.fateOf(sent).hasEffect && database.lettersOf(sent).some(({ state }) => state !== 'stored');

  // A held key takes its messages off the broker too.
  await world.until('healthy work progresses', () => broker.unfinished().filter(isHealthy));
  await world.until('only a held key keeps stored messages waiting', () =>
    world.messages.filter(sent => isQueued(sent) && isHealthy(sent) && !isHeld(sent)),
  );
  await untilCleared(world, ['consumer_blocked', ...(setup.maxAckPending === 1 ? ['consumer_full'] : [])]);

  const first = broker.unfinished().filter((sent, _, all) => all.find(other => sharesLine(sent, other)) === sent);
  const blocked = first.filter(sent => isBlocked(sent) && world.defectOf(sent) !== null);
  // The broker may still drop one that a crashed process held on its last delivery.
  await world.until('a problem is reported', () =>
    world.replicas.some(({ problems }) => problems.includes('consumer_blocked'))
      ? []
      : blocked.filter(sent => !rules.fateOf(sent).isDropped),
  );
}

/** Each causes one problem for as long as it takes a replica to report it. */
const problems: ReadonlyArray<(world: World) => Promise<void>> = [
  async function loseBroker(world) {
    world.setBroker('down');
    await untilReported(world, 'consumer_disconnected');
    world.setBroker('up');
  },
  async function loseDatabase(world) {
    // Only a partition's source looks for a silent database before the hold limit.
    world.setDatabase(world.setup.broker === 'partitioned' ? world.random.oneOf(['down', 'silent']) : 'down');
    world.send();
    await untilReported(world, 'consumer_paused');
    world.setDatabase('up');
  },
  async function fillSlots(world) {
    const { replicas, concurrency, maxAckPending } = world.setup;
    if (concurrency > 2 || maxAckPending === 1) return;

    for (let count = 0; count <= 2 * replicas * concurrency; count++) world.send({ defect: 'hanging' });
    await untilReported(world, 'consumer_stalled');
  },
];

/** More messages wait for one key than a consumer may hold. */
async function flood(world: World): Promise<void> {
  world.send({ key: 'z', defect: 'snoozing' });
  for (let count = 0; count < 1100; count++) world.send({ key: 'z' });
  await untilReported(world, 'consumer_full');
  await world.time.sleep(5000);
}

async function causeProblem(world: World, cause: (world: World) => Promise<void>): Promise<void> {
  await cause(world);
  world.fix();
  await world.until('work resumes when a problem has ended', () => world.broker.unfinished());
  await untilCleared(world, []);
}

async function fixAndReplay(world: World): Promise<void> {
  const { broker, database, rules, random, time } = world;
  world.fix();
  for (const sent of world.messages) {
    if (database.lettersOf(sent).length > 0 && random.chance(0.3)) sent.setbacks.push(random.oneOf(allSetbacks));
  }
  // Only a new process reads a held delivery again.
  if (world.messages.some(({ defect }) => defect === 'unstorable') || random.chance(0.2)) await world.deploy();

  const isReplayable = (sent: Sent) => !rules.fateOf(sent).hasEffect && database.lettersOf(sent).length > 0;
  const keys = world.messages.filter(isReplayable).flatMap(({ key }) => key ?? []);
  world.replay();
  // Live messages of the replayed keys arrive before, during and after the replays.
  for (let left = keys.length > 0 ? random.oneOf([0, 20]) : 0; left > 0; left--) {
    world.send({ key: random.oneOf(keys), setbacks: random.chance(0.05) ? ['slow'] : [] });
    await time.sleep(random.integer(0, 1800));
  }
  await world.until('after a fix and a replay, all messages are finished', () => {
    for (const sent of world.messages) if (sent.defect === 'conflicting') world.discard(sent);
    world.replay();
    return [...broker.unfinished(), ...world.messages.filter(isReplayable)];
  });
  await untilCleared(world, []);
}

async function checkEnd(world: World): Promise<void> {
  const { broker, rules } = world;
  for (const sent of world.messages) rules.checkNotLost(sent);

  await world.until('an idle consumer fetches a whole window', () =>
    world.replicas.flatMap(replica => {
      const intake = broker.linkOf(replica)?.intake;
      return intake?.isIdle() && intake.freeCapacity() >= intake.window.refill ? [] : replica.name;
    }),
  );
}

function untilReported(world: World, code: string): Promise<void> {
  const isReported = () => world.replicas.some(({ problems }) => problems.includes(code));
  return world.until('a problem is reported', () => (isReported() ? [] : [code]));
}

function untilCleared(world: World, lasting: readonly string[]): Promise<void> {
  return world.until('a problem clears when its cause has ended', () =>
    world.replicas.flatMap(replica =>
      replica.isStopping || world.broker.linkOf(replica)?.isBroken !== false
        ? `${replica.name}'s lost connection`
        : replica.problems.filter(code => !lasting.includes(code)).map(code => `${replica.name}'s ${code}`),
    ),
  );
}
