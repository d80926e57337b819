import { recordOf, restoreRecord, type KafkaRecord } from '../../../src/transports/kafka/record.ts';
import type { Answer, Intake, Source } from '../../../src/transports/source.ts';
import { Broker, rawRecordOf, type Link } from './broker.ts';
import { DelayingLink } from './delaying-link.ts';
import { RedeliveringLink } from './redelivering-link.ts';
import type { Process } from './rules.ts';
import type { Sent } from './setup.ts';

export interface Entry {
  readonly sent: Sent;
  readonly record: KafkaRecord;
  deliveries: number;
  holder: Link | null;
  dueAt: number;
}

/** A queue delivers its oldest ready message, keeps a returned one in its place, and drops it at the delivery limit. */
export class QueueBroker extends Broker {
  readonly entries: Entry[] = [];
  /** Counts the deliveries to all connections. */
  deliveries = 0;
  #published = 0;

  get subscribers(): Link[] {
    return [...this.links].filter(link => link instanceof RedeliveringLink && link.isSubscribed);
  }

  override sourceFor(process: Process): Source<KafkaRecord> {
    const source = super.sourceFor(process);
    const withoutPosition = (fields: object, body: Buffer) => ({ delivery: restoreRecord(fields, body).delivery });

    return this.parts.setup.broker === 'delaying' ? source : { ...source, restore: withoutPosition };
  }

  publish(sent: Sent): void {
    const record = recordOf(rawRecordOf(sent, 0, this.#published++, Date.now()));
    this.entries.push({ sent, record, deliveries: 0, holder: null, dueAt: 0 });
    this.#offer();
  }

  unfinished(): Sent[] {
    return this.entries.map(({ sent }) => sent);
  }

  /** RabbitMQ's source reconnects to raise its prefetch. */
  rebalance(): void {
    const [link] = this.subscribers;
    if (link) this.parts.time.after(0, () => link.intake.reconnect(), link.process);
  }

  override restartPositions(): void {
    if (this.entries.length === 0) this.#published = 0;
  }

  nextReady(): Entry | undefined {
    return this.entries.find(({ holder, dueAt }) => holder === null && dueAt <= this.parts.time.now);
  }

  /** Returns the next message, which then belongs to the connection. */
  handTo(link: Link): Entry {
    const entry = this.nextReady()!;
    entry.holder = link;
    entry.deliveries++;
    this.deliveries++;
    return entry;
  }

  /** @param isCutOff whether the broker has taken the message back by itself */
  settle(entry: Entry, answer: Answer, isCutOff = false): void {
    const { setup, time, rules } = this.parts;
    const { holder } = entry;
    if (!this.entries.includes(entry) || (answer.kind === 'requeue' && holder === null)) return;

    const isDropped = answer.kind === 'requeue' && entry.deliveries >= setup.deliveryLimit;
    if (isDropped) rules.dropped(holder!.process, entry.sent, isCutOff);

    entry.holder = null;
    if (answer.kind === 'requeue' && !isDropped) {
      entry.dueAt = time.now + (setup.broker === 'delaying' ? answer.afterMs : 0);
      time.after(entry.dueAt - time.now, () => this.#offer());
    } else {
      this.entries.splice(this.entries.indexOf(entry), 1);
      this.#offer();
    }
  }

  /** Returns the messages that the connection has left unanswered. */
  remove(link: Link): Entry[] {
    this.links.delete(link);
    return this.entries.filter(({ holder }) => holder === link);
  }

  protected connect(process: Process, intake: Intake<KafkaRecord>): Link {
    const Class = this.parts.setup.broker === 'delaying' ? DelayingLink : RedeliveringLink;
    const link = new Class(this.parts, process, intake, this);
    this.links.add(link);
    return link;
  }

  #offer(): void {
    for (const link of this.links) link.schedule();
  }
}
