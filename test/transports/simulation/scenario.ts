import { Random } from '../../support/property.ts';
import { brokerKinds, type Defect, type Sent, type Setback, type Setup } from './setup.ts';
import { World } from './world.ts';

/** Runs the scenario of a seed: random events, a recovery from them, and then a fix with a replay. */
export async function runSeed(seed: number, onEnd: (history: readonly string[]) => void = () => {}): Promise<void> {
  const random = new Random(seed);
  const world = new World(setupFor(seed, random), random);
  try {
    await world.run(async () => {
      await causeTrouble(world);
      await recover(world);
      if (random.chance(0.01)) await flood(world);
      await fixAndReplay(world);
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
    isExclusive: broker !== 'partitioned' && random.chance(0.4),
    deliveryLimit: random.chance(0.35) ? random.oneOf(lowLimits) : Infinity,
    holdLimitMs: random.oneOf([20_000, 600_000]),
    partitions: random.integer(1, 3),
    concurrency: random.oneOf([1, 2, 4, 10]),
    batchSize: random.oneOf([1, 1, 2, 5]),
    keepDeadLetters: random.chance(0.8),
    poolSize: random.oneOf([4, 20]),
    maxFailures: random.integer(0, 3),
  };
}

/** Each seed uses only some kinds of trouble, so that those meet each other often. */
async function causeTrouble(world: World): Promise<void> {
  const { random, time, broker, rules } = world;
  const someOf = <T>(all: readonly T[]) => [random.oneOf(all), ...all.filter(() => random.chance(0.4))];
  const keys = someOf([null, 'a', 'b', 'c', 'd']);
  const setbacks = someOf<Setback>(['fail', 'fail', 'snooze', 'snooze', 'slow', 'crash']);
  const defects = someOf<Defect>([
    'rejected',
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
    () => broker.rebalance(),
    () => aReplica().crash(),
    () => aReplica().stop(),
    () => world.replay(),
    () => world.replay(someOf(world.messages).slice(1)),
    () => world.discard(aMessage()),
    () => {
      const duplicate = aMessage();
      rules.note(null, `${duplicate.label} is sent again`);
      broker.publish(duplicate);
    },
    () => {
      const original = aMessage();
      if (rules.fateOf(original).hasEffect) world.send({ id: original.id, key: original.key, defect: 'conflicting' });
    },
  ]);

  sendSome();
  for (let left = random.integer(4, 16); left > 0; left--) {
    await time.sleep(random.integer(0, random.oneOf([30, 400, 6000])));
    (random.chance(0.3) ? sendSome : random.oneOf(events))();
  }
  await Promise.all(outages);
}

/** With the broker and the database back, only the messages' defects may hold up work, and only that of their keys. */
async function recover(world: World): Promise<void> {
  const { setup, broker, random } = world;
  const isBlocked = ({ defect }: Sent) =>
    defect === 'unstorable' && setup.broker === 'partitioned' && setup.keepDeadLetters;
  const isStuck = (sent: Sent) => sent.defect === 'snoozing' || sent.defect === 'refused' || isBlocked(sent);
  const sharesLine = (a: Sent, b: Sent) =>
    a === b || (a.key !== null && a.key === b.key) || (setup.broker === 'delaying' && setup.isExclusive);
  const healthy = () =>
    broker.unfinished().filter(sent => !world.messages.some(other => isStuck(other) && sharesLine(sent, other)));

  await world.until('healthy work progresses', healthy);
  await untilCleared(world, ['consumer_blocked']);

  const first = broker.unfinished().filter((sent, _, all) => all.find(other => sharesLine(sent, other)) === sent);
  if (first.some(isBlocked)) await untilReported(world, 'consumer_blocked');

  // A replica that crashes can't start without its broker.
  if (random.chance(0.1) && !world.messages.some(({ setbacks }) => setbacks.includes('crash'))) {
    world.setBroker('down');
    await untilReported(world, 'consumer_disconnected');
    world.setBroker('up');
  } else if (random.chance(0.1) && broker.unfinished().length === 0) {
    world.setDatabase('down');
    world.send();
    await untilReported(world, 'consumer_paused');
    world.setDatabase('up');
  }
  await untilCleared(world, ['consumer_blocked']);
}

/** More messages wait for one key than a consumer may hold. */
async function flood(world: World): Promise<void> {
  const { replicas, isExclusive, deliveryLimit, broker } = world.setup;
  if (deliveryLimit !== Infinity || (broker !== 'partitioned' && (replicas > 1 || isExclusive))) return;

  world.send({ key: 'z', defect: 'snoozing' });
  for (let count = 0; count < 1100; count++) world.send({ key: 'z' });
  // At `max_ack_pending`, it is the source that reports the limit.
  if (broker !== 'delaying') await untilReported(world, 'consumer_full');
  await world.time.sleep(5000);
}

async function fixAndReplay(world: World): Promise<void> {
  const { broker, database, rules, random } = world;
  world.fix();
  // Only a new process reads a held delivery again.
  if (world.messages.some(({ defect }) => defect === 'unstorable') || random.chance(0.2)) await world.deploy();

  const isReplayable = (sent: Sent) =>
    sent.defect !== 'conflicting' &&
    !rules.fateOf(sent).hasEffect &&
    database.lettersOf(sent).some(({ state }) => state !== 'unreadable');
  await world.until('after a fix and a replay, all messages are finished', () => {
    const stored = world.messages.filter(isReplayable);
    world.replay(stored);
    return [...broker.unfinished(), ...stored];
  });
  for (const sent of world.messages) rules.checkNotLost(sent);

  await untilCleared(world, []);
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
      replica.isStopping || !world.broker.linkOf(replica)
        ? `${replica.name}'s lost connection`
        : replica.problems.filter(code => !lasting.includes(code)).map(code => `${replica.name}'s ${code}`),
    ),
  );
}
