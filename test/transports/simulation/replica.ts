import type { LogFields } from '../../../src/core/basics/logger.ts';
import { MessagingProblems } from '../../../src/core/events/problems.ts';
import type { Message } from '../../../src/core/messages/message.ts';
import { messageBatchHandler, PermanentError, SnoozeError } from '../../../src/index.ts';
import { Consumer, resolveConsumerOptions } from '../../../src/transports/consumer.ts';
import { keyOf, readRecord, type KafkaRecord } from '../../../src/transports/kafka/record.ts';
import type { Source } from '../../../src/transports/source.ts';
import type { Consumed } from '../../../src/unit-of-work/unit.ts';
import { Log } from '../../executor/support/log.ts';
import { Connections, type Reach } from './database.ts';
import type { Process } from './rules.ts';
import { consumerName, type Defect, type Sent, type Setback } from './setup.ts';
import { maxDocumentBytes, tokens, unitOfWorkOn, type Transaction } from './unit-of-work.ts';
import type { World } from './world.ts';

const slowMs = 25_000;
/** `RunningConsumer.stop()` promises 30 s after the last callback. Returning claims and closing the connection follow. */
const stopLimitMs = 40_000;

/** An application's process: the library's `Consumer`, with a handler that acts out each message's setbacks and defect. */
export class Replica implements Process {
  readonly name: string;
  readonly log: Log;
  hasEnded = false;
  isStopping = false;
  readonly #world: World;
  readonly #problems = new MessagingProblems();
  readonly #consumer: Consumer<never, KafkaRecord>;
  readonly #restored = new WeakSet<KafkaRecord>();
  readonly #live = new WeakSet<Message>();
  #lastCallbackAt = 0;
  #lostDatabaseAt = -Infinity;

  constructor(world: World, name: string, reach: () => Reach) {
    const { setup, time, random } = world;
    const { concurrency, hasKeys, batchSize: size } = setup;
    this.name = name;
    this.log = new ObservedLog(fields => this.#onLog(fields));
    this.#world = world;

    const network = {
      reach: () => this.#reach(reach()),
      sleep: (ms: number) => time.sleep(ms + world.addedLatencyMs),
      onStatement: (text: string) => this.#onStatement(text),
    };
    const connections = new Connections(network, random);
    const unitOfWork = unitOfWorkOn(connections, setup, this.log, (...args) => this.#observeTry(...args));
    this.#problems.attachTo(unitOfWork);

    const defaults = { read: (record: KafkaRecord) => this.#read(record), key: keyOf };
    const options = resolveConsumerOptions(
      { concurrency, ...(!hasKeys && { key: () => null }) },
      consumerName,
      defaults,
    );
    const groupBy = (message: Message) => world.sentOf(message).tenant;
    const handler =
      size === 1
        ? (unit: Transaction, message: Message) => this.#handle(unit, [message])
        : messageBatchHandler<never>({ size, groupBy }, (unit, messages) => this.#handle(unit, messages));
    this.#consumer = new Consumer(this.#source(), { unitOfWork }, options, handler);
    time.after(0, () => void this.#consumer.start().catch(() => this.#exit("can't start")), this);
  }

  /** The codes that `health()` shows. */
  get problems(): string[] {
    return this.#problems.current.map(({ code }) => code);
  }

  get hasLostDatabase(): boolean {
    return this.#world.time.now - this.#lostDatabaseAt <= stopLimitMs;
  }

  stop(): void {
    if (this.isStopping || this.hasEnded) return;

    this.isStopping = true;
    this.#world.time.after(0, () => void this.#stopAndExit(), this);
  }

  crash(): void {
    this.#world.broker.linkOf(this)?.break();
    this.#exit('crashes');
    void this.dispose();
  }

  /** Cuts the consumer off, and stops it, because the real process's exit handlers would retain it. */
  async dispose(): Promise<void> {
    this.hasEnded = true;
    await this.#world.time.sleep(0, this);
    await this.#consumer.stop();
  }

  async #stopAndExit(): Promise<void> {
    const { time, rules, broker } = this.#world;
    rules.note(this, 'stops');
    this.#lastCallbackAt = time.now;
    void this.#watchStop();
    await this.#consumer.stop();
    if (this.hasEnded) return;

    rules.check(!this.#isInCallback(), '`stop()` waits for the running callbacks', this.name);
    rules.check(this.problems.length === 0, 'a stopped consumer has no problems', this.name);
    // A connect that the stop has interrupted ends in the background.
    await time.sleep(101);
    const isIncomplete = this.hasLostDatabase && this.#world.hasBeenSilent;
    rules.check(this.hasEnded || !broker.linkOf(this), '`stop()` closes the connection', this.name);
    rules.check(this.hasEnded || isIncomplete || !time.keepsAlive(this), '`stop()` leaves no timer', this.name);
    this.#exit('exits');
  }

  async #watchStop(): Promise<void> {
    const { time, rules } = this.#world;
    while (!this.hasEnded) {
      const limitMs = this.hasLostDatabase ? stopLimitMs : 8000;
      rules.check(this.#isInCallback() || time.now - this.#lastCallbackAt <= limitMs, '`stop()` ends', this.name);
      if (this.#isInCallback()) this.#lastCallbackAt = time.now;
      await time.sleep(1000);
    }
  }

  #isInCallback(): boolean {
    return this.#world.rules.running().some(({ process }) => process === this);
  }

  #exit(how: string): void {
    if (this.hasEnded) return;

    this.#world.rules.note(this, how);
    this.#world.rules.exited(this, how === 'crashes');
    this.hasEnded = true;
    this.#world.restart(this);
  }

  #reach(ofMachine: Reach): Reach {
    if (ofMachine !== 'up') this.#lostDatabaseAt = this.#world.time.now;
    return this.hasEnded ? 'down' : ofMachine;
  }

  #onStatement(text: string): void {
    try {
      this.#world.onStatement(text);
    } catch (error) {
      this.#lostDatabaseAt = this.#world.time.now;
      throw error;
    }
  }

  #onLog({ event, messageId }: LogFields): void {
    const { rules } = this.#world;
    rules.note(this, `logs ${event}${typeof messageId === 'string' ? ` <${messageId}>` : ''}`);
  }

  #source(): Source<KafkaRecord> {
    const source = this.#world.broker.sourceFor(this);
    const defectOf = (record: KafkaRecord) => this.#world.defectOf(this.#world.sentOf(readRecord(record)));

    return {
      ...source,
      accepts: record => defectOf(record) !== 'filtered',
      fieldsOf: record => ({
        ...source.fieldsOf(record),
        ...(defectOf(record) === 'unstorable' && { padding: 'x'.repeat(maxDocumentBytes) }),
      }),
      restore: (fields, body) => {
        const restored = source.restore(fields, body);
        this.#restored.add(restored.delivery);
        return restored;
      },
    };
  }

  #read(record: KafkaRecord): Message {
    const message = readRecord(record);
    const defect = this.#world.defectOf(this.#world.sentOf(message));
    if (defect === 'unreadable') throw new Error('Unknown format.');

    if (!this.#restored.has(record)) this.#live.add(message);
    return defect === 'unstorable' ? Object.assign(message, { reply() {} }) : message;
  }

  async #observeTry(message: Message, trying: Promise<Consumed>): Promise<Consumed> {
    const consumed = await trying;
    if (this.#live.has(message)) this.#world.rules.tried(this, this.#world.sentOf(message));
    return consumed;
  }

  async #handle(transaction: Transaction, messages: readonly Message[]): Promise<void> {
    const { time, random, rules } = this.#world;
    const members = messages.map(message => this.#world.sentOf(message));
    const isReplay = !this.#live.has(messages[0]!);
    const { signal } = transaction;
    const callback = { process: this, members, isReplay, signal, token: tokens.get(signal)! };
    rules.started(callback);
    try {
      await time.sleep(random.oneOf([1, 20, 300]));
      for (const sent of members) {
        await this.#actOut(sent, this.hasEnded ? null : (sent.setbacks.shift() ?? null));
        await this.#actOut(sent, this.#world.defectOf(sent));
      }
      transaction.onCommit = () => rules.committed(callback);
    } finally {
      rules.ended(callback);
      this.#lastCallbackAt = time.now;
    }
  }

  async #actOut(sent: Sent, mishap: Setback | Defect | null): Promise<void> {
    const { time, random, rules } = this.#world;
    if (mishap !== null) rules.note(this, `handles ${sent.label}: ${mishap}`);

    if (mishap === 'fail' || mishap === 'failing') throw new Error('The handler failed.');
    if (mishap === 'snooze') throw new SnoozeError(random.integer(1, 8000));
    if (mishap === 'snoozing') throw new SnoozeError('30s');
    if (mishap === 'rejected' || mishap === 'unstorable') {
      rules.fateOf(sent).hasGivenUp = true;
      throw new PermanentError('The handler refused it.');
    }
    if (mishap === 'crash') this.crash();
    if (mishap === 'slow') await time.sleep(slowMs);
    if (mishap === 'hang') await time.sleep(120_000);
    while (mishap === 'hanging' && this.#world.defectOf(sent) === mishap && !this.hasEnded) await time.sleep(5000);
  }
}

class ObservedLog extends Log {
  constructor(observe: (fields: LogFields) => void) {
    super();
    for (const level of ['info', 'warn', 'error'] as const) {
      this[level] = fields => (observe(fields), Log.prototype[level].call(this, fields));
    }
  }
}
