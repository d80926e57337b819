import type { Message } from '../../../src/core/messages/message.ts';
import type { LogEntry } from '../../executor/support/log.ts';
import { Random } from '../../support/property.ts';
import type { Broker } from './broker.ts';
import { Database, emptyTables, tables, type Reach } from './database.ts';
import { PartitionedBroker } from './partitioned-broker.ts';
import { QueueBroker } from './queue-broker.ts';
import { Replica } from './replica.ts';
import { labelsOf, Rules } from './rules.ts';
import { defaultSetup, type Defect, type Sent, type Setup } from './setup.ts';
import { VirtualTime } from './virtual-time.ts';

const shownEvents = 40;

/** A broker, a database and the replicas of one consumer, with the actions of their sender and their operator. */
export class World {
  readonly setup: Setup;
  readonly random: Random;
  readonly time = new VirtualTime();
  readonly database = new Database();
  readonly rules: Rules;
  readonly broker: Broker;
  /** The current process on each machine. One that has ended is replaced soon. */
  readonly replicas: Replica[] = [];
  hasBeenSilent = false;
  addedLatencyMs = 0;
  /** Called before each statement of a replica, which fails if it throws. */
  onStatement: (text: string) => void = () => {};
  readonly #sent = new Map<string, Sent>();
  readonly #reach: Reach[] = [];
  readonly #processes: Replica[] = [];
  /** The messages that were sent before the last fix. */
  #fixed = new Set<Sent>();
  #isClosing = false;

  constructor(setup: Partial<Setup> = {}, random = new Random(0)) {
    this.setup = { ...defaultSetup, ...setup };
    this.random = random;
    this.rules = new Rules(this.setup, this.time, this.database);
    this.broker = this.setup.broker === 'partitioned' ? new PartitionedBroker(this) : new QueueBroker(this);
  }

  /** In order of sending. */
  get messages(): Sent[] {
    return [...this.#sent.values()];
  }

  /** Starts the replicas, runs the script, and stops them. Rejects with the end of the history if a rule is broken. */
  async run(script: (world: World) => Promise<void>): Promise<void> {
    const { time, rules } = this;
    const live = async () => {
      emptyTables();
      for (let machine = 0; machine < this.setup.replicas; machine++) this.#start(machine);
      await script(this);
      this.#isClosing = true;
      this.fix();
      await this.deploy();
    };

    try {
      await time.run(live, () => {
        if (rules.violation !== null) throw new Error(rules.violation);
      });
    } catch (error) {
      throw new Error(this.#explain((error as Error).message), { cause: error });
    } finally {
      this.#isClosing = true;
      const disposed = () => Promise.all(this.#processes.map(each => each.dispose()));
      await time.run(async () => void (await Promise.race([disposed(), time.sleep(120_000)])));
    }
  }

  /** What any process has logged under this event. */
  logged(event: string): LogEntry[] {
    return this.#processes.flatMap(({ log }) => log.of(event));
  }

  send(traits: Partial<Sent> = {}): Sent {
    const id = `m${this.#sent.size}`;
    const sent: Sent = { label: `<${id}>`, id, key: null, tenant: 'acme', setbacks: [], defect: null, ...traits };
    if (sent.defect === 'refused') this.database.refuse(sent);
    this.#sent.set(sent.label, sent);
    this.rules.sent(sent);
    this.broker.publish(sent);
    return sent;
  }

  sentOf({ content }: Message): Sent {
    return this.#sent.get(content)!;
  }

  defectOf(sent: Sent): Defect | null {
    return this.#fixed.has(sent) && sent.defect !== 'filtered' ? (sent.defectAfterFix ?? null) : sent.defect;
  }

  fix(): void {
    this.rules.note(null, 'the application is fixed');
    this.#fixed = new Set(this.messages);
    this.database.acceptAll();
  }

  setDatabase(reach: Reach, replicas = this.replicas): void {
    this.rules.note(null, `the database is ${reach} for ${replicas.map(({ name }) => name[0]).join(' ')}`);
    this.hasBeenSilent ||= reach === 'silent';
    for (const replica of replicas) this.#reach[this.replicas.indexOf(replica)] = reach;
  }

  /** Makes the next writes of a dead letter's content fail, although the inbox works. */
  failToStore(times: number): void {
    this.rules.note(null, `the next ${times} writes of a dead letter fail`);
    this.onStatement = text => {
      if (text.includes(`into ${tables.content.sql}`) && times-- > 0) throw new Error('The disk is full.');
    };
  }

  setBroker(state: 'up' | 'down'): void {
    this.rules.note(null, `the broker is ${state}`);
    this.broker.isDown = state === 'down';
    if (state === 'down') this.replicas.forEach(replica => this.breakConnection(replica));
  }

  breakConnection(replica: Replica): void {
    this.rules.note(replica, 'has a broken connection');
    this.broker.linkOf(replica)?.break();
  }

  replay(messages = this.messages): void {
    const claimed = messages.filter(sent => this.database.lettersOf(sent).some(({ state }) => state === 'running'));
    const queued = messages.filter(sent => this.database.replay(sent));
    if (queued.length > 0) this.rules.note(null, `the operator replays ${labelsOf(queued)}`);
    // A claimed replay still runs in its turn of the earlier request.
    for (const sent of queued) if (!claimed.includes(sent)) this.rules.fateOf(sent).replayedWith = queued;
  }

  discard(sent: Sent): void {
    if (this.database.discard(sent)) this.rules.discarded(sent);
  }

  /** Stops all replicas, and resolves when they have exited. */
  async deploy(): Promise<void> {
    const old = [...this.replicas];
    for (const replica of old) replica.stop();
    await this.until('`stop()` ends', () => old.flatMap(({ hasEnded, name }) => (hasEnded ? [] : name)));
  }

  restart(replica: Replica): void {
    const machine = this.replicas.indexOf(replica);
    this.time.after(this.random.oneOf([1, 500, 5000]), () => this.#isClosing || this.#start(machine));
  }

  /** Waits until `offenders` names no message or replica. If that takes too long, they break the rule. */
  async until(rule: string, offenders: () => ReadonlyArray<string | Sent>, limitMs = 1_800_000): Promise<void> {
    const startedAt = this.time.now;
    for (let left = offenders(); left.length > 0; left = offenders()) {
      const waitedMs = this.time.now - startedAt;
      const names = left.slice(0, 5).map(each => (typeof each === 'string' ? each : each.label));
      this.rules.check(waitedMs < limitMs, rule, names.join(' '));
      await this.time.sleep(Math.ceil(100 + waitedMs / 5));
    }
  }

  #start(machine: number): void {
    const name = `${'ABC'[machine]}${this.#processes.length}`;
    this.replicas[machine] = new Replica(this, name, () => this.#reach[machine] ?? 'up');
    this.#processes.push(this.replicas[machine]);
  }

  /** Leaves out the events of other messages than those that the error names. */
  #explain(error: string): string {
    const labels = error.match(/<m\d+>/g) ?? [''];
    const events = this.rules.history.filter(
      event => !event.includes('<') || labels.some(each => event.includes(each)),
    );

    return [
      error,
      Object.entries(this.setup)
        .map(entry => entry.join(': '))
        .join(', '),
      ...events.slice(-shownEvents),
    ].join('\n');
  }
}
