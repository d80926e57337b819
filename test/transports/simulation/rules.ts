import type { Answer, DeliveryHandle, FetchWindow } from '../../../src/transports/source.ts';
import type { Log } from '../../executor/support/log.ts';
import type { Database } from './database.ts';
import type { Sent, Setup } from './setup.ts';
import type { VirtualTime } from './virtual-time.ts';

/** One life of a replica, from its start to its exit or crash. */
export interface Process {
  readonly name: string;
  readonly log: Log;
  readonly hasEnded: boolean;
  /** Whether a statement has failed or hung in the last 40 s, which covers the longest backoff and a stop. */
  readonly hasLostDatabase: boolean;
}

export interface Callback {
  readonly process: Process;
  readonly members: readonly Sent[];
  readonly isReplay: boolean;
  readonly signal: AbortSignal;
  readonly token: string;
}

/** What has happened to a message so far. */
class Fate {
  hasEffect = false;
  hasStarted = false;
  /** Whether its handler has thrown a `PermanentError`, which frees its key. */
  hasGivenUp = false;
  readonly answers: Array<Answer['kind']> = [];
  /** At the queue's delivery limit, before a consumer could store it. */
  isDropped = false;
  /** By the operator. */
  isDiscarded = false;
  /** Whether its sender has sent it again. */
  isDuplicated = false;
  /** The messages of the operator's last request that has replayed it, in order of sending. */
  replayedWith: readonly Sent[] | null = null;
  /** Each process's deliveries of it, and how many of its tries have ended since the last one was revoked. */
  readonly holders = new Map<Process, { handles: DeliveryHandle[]; deliveredAt: number; lateTries: number }>();
}

/** Checks the manual's promises at each delivery, callback, commit and answer, and keeps the history of the run. */
export class Rules {
  readonly history: string[] = [];
  /** In the order of their commits. */
  readonly effects: Sent[] = [];
  /** The first rule that was broken. Throwing it would only look like a failed handler to the consumer. */
  violation: string | null = null;
  hasBrokenConnection = false;
  readonly #setup: Setup;
  readonly #time: VirtualTime;
  readonly #database: Database;
  /** In order of sending. */
  readonly #fates = new Map<Sent, Fate>();
  /** The messages of each key that later ones may have to wait for, in order of sending. */
  readonly #lines = new Map<string | null, Set<Sent>>();
  readonly #callbacks = new Set<Callback>();
  readonly #deliveries = new Map<Process, DeliveryHandle[]>();

  constructor(setup: Setup, time: VirtualTime, database: Database) {
    this.#setup = setup;
    this.#time = time;
    this.#database = database;
  }

  note(process: Process | null, text: string): void {
    if (this.violation !== null || process?.hasEnded) return;

    this.history.push(`${(this.#time.now / 1000).toFixed(3).padStart(9)} ${process?.name ?? '--'} ${text}`);
  }

  check(holds: boolean, rule: string, subject: string): void {
    if (!holds) this.violation ??= `${subject} breaks the rule: ${rule}.`;
  }

  fateOf(sent: Sent): Fate {
    return this.#fates.get(sent)!;
  }

  /** A callback can't commit after its lease was lost or its batch was split, so it no longer counts. */
  running(): Callback[] {
    return [...this.#callbacks].filter(({ process, signal }) => !process.hasEnded && !signal.aborted);
  }

  sent(sent: Sent): void {
    const { label, key, defect, setbacks } = sent;
    this.note(null, [`${label} is sent with key ${key}`, defect ?? [], setbacks].flat().join(', '));
    this.#fates.set(sent, new Fate());
    if (sent.partition === undefined) this.#lines.getOrInsert(key, new Set()).add(sent);
  }

  delivered(process: Process, sent: Sent, handle: DeliveryHandle, { maxHeld, size }: FetchWindow): void {
    this.note(process, `receives ${sent.label}${handle.isNearLimit || handle.isLast ? ' near its limit' : ''}`);
    const { holders } = this.fateOf(sent);
    holders.set(process, {
      handles: [...(holders.get(process)?.handles ?? []), handle],
      deliveredAt: this.#time.now,
      lateTries: 0,
    });

    const all = this.#deliveries.get(process) ?? [];
    const held = all.push(handle) > maxHeld ? all.filter(({ isOpen }) => isOpen) : all;
    this.#deliveries.set(process, held);
    this.check(held.length <= maxHeld + size, 'held memory is bounded', process.name);
  }

  started(callback: Callback): void {
    const { process, members, isReplay } = callback;
    const { concurrency, batchSize } = this.#setup;
    const labels = labelsOf(members);
    this.note(process, `starts ${labels}${isReplay ? ' as a replay' : ''}`);

    const running = this.running();
    const keys = members.flatMap(({ key }) => key ?? []);
    const isOneTenant = members.every(({ tenant }) => tenant === members[0]!.tenant);
    this.check(running.filter(each => each.process === process).length < concurrency, '`concurrency` holds', labels);
    this.check(members.length <= batchSize && isOneTenant, 'a batch keeps to `size` and `groupBy`', labels);
    this.check(new Set(keys).size === keys.length, 'a batch has at most one message of each key', labels);

    for (const sent of members) this.fateOf(sent).hasStarted = true;
    for (const sent of this.#isFenced(callback) ? [] : members) {
      this.#checkOrder(sent, isReplay);
      for (const other of running) this.#checkOverlap(sent, callback, other);
      if (!isReplay) this.#checkListing(sent, process);
    }
    this.#callbacks.add(callback);
  }

  ended(callback: Callback): void {
    this.#callbacks.delete(callback);
  }

  /** A record that was ready or running when its partition was revoked still finishes that one try. */
  tried(process: Process, sent: Sent): void {
    const holder = this.fateOf(sent).holders.get(process)!;
    if (this.#setup.broker !== 'partitioned' || holder.handles.some(({ isOpen }) => isOpen)) return;

    // Storing its dead letter belongs to the try, and an outage repeats both. A held key's check may precede a finished one's try.
    if (!process.hasLostDatabase && !this.fateOf(sent).hasEffect) holder.lateTries++;
    // A duplicate without a key can be a record of another partition.
    const records = sent.key === null ? Math.min(holder.handles.length, this.#setup.partitions) : 1;
    this.check(holder.lateTries <= records, 'a record is not retried after its partition was revoked', sent.label);
  }

  committed(callback: Callback): void {
    const { process, members } = callback;
    this.note(process, `commits ${labelsOf(members)}`);
    for (const sent of members) {
      this.check(!this.fateOf(sent).hasEffect, 'each effect happens once', sent.label);
      this.fateOf(sent).hasEffect = true;
      this.effects.push(sent);
    }
  }

  answered(process: Process, sent: Sent, { kind }: Answer): void {
    this.note(process, `answers ${sent.label}: ${kind}`);
    this.fateOf(sent).answers.push(kind);
    if (kind === 'ack') {
      this.check(this.#isFinished(sent), 'a message is acknowledged only when it is done or stored', sent.label);
    } else if (kind === 'reject') {
      this.check(this.#isFinished(sent), 'a message is dead-lettered and stored before it is rejected', sent.label);
      this.check(process.log.of('message_rejected').length > 0, 'a rejection is logged', sent.label);
    }
  }

  /** Only a message that has had its turn, or that its queue may drop, is a dead letter. */
  discarded(sent: Sent): void {
    const fate = this.fateOf(sent);
    // A crash can count as a failure before the callback starts.
    const hasFailed = fate.hasStarted || sent.defect !== null || this.#database.receiptOf(sent)!.failures > 0;
    this.note(null, `the operator discards ${sent.label}`);
    this.check(hasFailed || this.#mayBeListed(sent), 'a discard erases no waiting message', sent.label);
    fate.isDiscarded = true;
  }

  offsetPassed(sent: Sent): void {
    this.check(this.#isFinished(sent), 'no offset passes an unfinished record', sent.label);
  }

  /** A consumer that has returned the delivery itself must have listed it. Otherwise it has until its process ends. */
  dropped(holder: Process, sent: Sent, isCutOff: boolean): void {
    this.note(null, `${sent.label} is dropped at the delivery limit`);
    this.fateOf(sent).isDropped ||= !this.#isFinished(sent);
    if (isCutOff || holder.hasLostDatabase) return;

    this.check(this.#isKept(sent), 'a message is listed and stored before the queue drops it', sent.label);
  }

  /** A crash can lose a last delivery that the consumer had no time or database to list, or any with `max_deliver: 1`. */
  exited(process: Process, hasCrashed: boolean): void {
    for (const [sent, { holders }] of this.#fates) {
      const holder = holders.get(process);
      if (!holder?.handles.some(({ isLast }) => isLast) || this.#isKept(sent)) continue;

      const isRecent = this.#time.now - holder.deliveredAt < 1000;
      const isReported = process.log.of('stop_incomplete').some(entry => 'messageIds' in entry);
      const isExcused = hasCrashed
        ? process.hasLostDatabase || isRecent || this.#setup.deliveryLimit === 1
        : process.hasLostDatabase && isReported;
      this.check(isExcused, 'a last delivery is listed and stored before its process ends', sent.label);
    }
  }

  /** Call it when the broker has no more messages. */
  checkNotLost(sent: Sent): void {
    this.check(this.#isFinished(sent) || this.fateOf(sent).isDropped, 'no message is lost', sent.label);
  }

  /**
   * Whether a callback has lost its lease without knowing it yet, and so can't commit. That follows a late reply of the
   * database, or an operator's replay or discard of a running message near its delivery limit.
   */
  #isFenced({ members, token }: Callback): boolean {
    return members.some(sent => this.#database.receiptOf(sent)?.token !== token);
  }

  #checkOrder(sent: Sent, isReplay: boolean): void {
    const { replayedWith, isDropped } = this.fateOf(sent);
    if (sent.key === null || isDropped) return;
    if (isReplay) this.#checkReplayOrder(sent, replayedWith ?? []);
    // The only delivery of an earlier message may be lost with its connection, or be stored later by its holder.
    if (isReplay && this.#setup.deliveryLimit === 1 && this.hasBrokenConnection) return;
    if (this.#hasLeftLine(sent)) return;

    const line = this.#lines.get(sent.key);
    for (const earlier of line?.has(sent) ? line : []) {
      if (earlier === sent) break;

      this.check(this.#hasLeftLine(earlier), 'a key keeps its order', `${sent.label} before ${earlier.label}`);
      line!.delete(earlier);
    }
  }

  /** Any other dead letter holds its key. */
  #hasLeftLine(sent: Sent): boolean {
    const { hasGivenUp, isDropped, isDuplicated, holders } = this.fateOf(sent);
    // An unreadable delivery has no id, so a copy that arrives after the fix replaces it, behind the later messages.
    const hasCopy = isDuplicated || (this.#setup.broker === 'partitioned' && holders.size > 1);
    const hasMoved = sent.defect === 'unreadable' && hasCopy;
    const isOut = isDropped || hasMoved || this.#isUnstoredAtLimit(sent);
    return this.#isDone(sent) || isOut || (hasGivenUp && this.#isStored(sent));
  }

  /** Only a stored message can hold its key against later ones that are stored at the delivery limit. */
  #isUnstoredAtLimit(sent: Sent): boolean {
    return (!this.#mustBeStored(sent) || sent.defect === 'conflicting') && this.#hasComeNearLimit(sent);
  }

  #checkReplayOrder(sent: Sent, request: readonly Sent[]): void {
    for (const earlier of request.slice(0, request.indexOf(sent)).filter(({ key }) => key === sent.key)) {
      // If its first delivery couldn't be stored or read, it may have the later position of its duplicate.
      const mayMove = earlier.defect === 'unstorable' || earlier.defect === 'unreadable';
      if ((mayMove && this.fateOf(earlier).isDuplicated) || this.#isUnstoredAtLimit(earlier)) continue;

      const isPending =
        this.fateOf(earlier).replayedWith === request &&
        this.#database.lettersOf(earlier).every(({ state }) => state !== 'stored') &&
        !this.#isDone(earlier);
      this.check(!isPending, 'the replays of a key keep their order', `${sent.label} before ${earlier.label}`);
    }
  }

  #checkOverlap(sent: Sent, starting: Callback, running: Callback): void {
    const other = running.members.find(each => each === sent || (each.key !== null && each.key === sent.key));
    if (other === undefined || this.#isFenced(running)) return;

    const isAllowed = other !== sent && this.#mayOverlap([sent, other], starting, running);
    this.check(isAllowed, 'no callback of a key overlaps another', `${sent.label} beside ${other.label}`);
  }

  #mayOverlap(pair: readonly Sent[], a: Callback, b: Callback): boolean {
    if (pair[0]!.partition !== pair[1]!.partition) return true;

    // The key has moved on from a dropped or unstored message, which its last holder may still run.
    const hasLeft = (sent: Sent) => this.fateOf(sent).isDropped || this.#isUnstoredAtLimit(sent);
    // A receiver that has lost its broker or its database can't know of an out-of-order replay by its successor.
    const isCutOff = (sent: Sent, { process }: Callback) =>
      process.hasLostDatabase ||
      this.fateOf(sent)
        .holders.get(process)
        ?.handles.every(({ isOpen }) => !isOpen) === true;
    const isReplayBeside = (replayed: Sent, live: Sent, callback: Callback) =>
      this.fateOf(replayed).hasGivenUp && isCutOff(live, callback);
    const [first, second] = pair as [Sent, Sent];

    return (
      a.process !== b.process &&
      (pair.some(hasLeft) || isReplayBeside(first, second, b) || isReplayBeside(second, first, a))
    );
  }

  /** A callback can crash its process, after which the queue may drop the message. Other messages must not be listed. */
  #checkListing(sent: Sent, process: Process): void {
    const { holders, replayedWith } = this.fateOf(sent);
    const isListed = this.#database.receiptOf(sent)?.isListed === 1;
    this.check(this.#mayBeListed(sent) || !isListed, 'a message is listed only at its last delivery', sent.label);

    const { isNearLimit, isLast, isRedelivery } = holders.get(process)!.handles[0]!;
    if (!(isNearLimit || (isLast && isRedelivery)) || replayedWith !== null || process.hasLostDatabase) return;

    const isKept = this.#isFinished(sent) || (isListed && !this.#mustBeStored(sent));
    this.check(isKept || sent.defect === 'refused', 'a message near its limit is stored before its try', sent.label);
    this.#checkLogged(process, 'message_near_delivery_limit', sent);
  }

  /** Any other message near its limit moves to the database, and runs from there. */
  #mayBeListed(sent: Sent): boolean {
    const endsAtLimit = this.#setup.broker === 'delaying' && (sent.key === null || !this.#setup.hasKeys);
    return this.#hasComeNearLimit(sent) && (endsAtLimit || !this.#mustBeStored(sent));
  }

  #hasComeNearLimit(sent: Sent): boolean {
    const handles = [...this.fateOf(sent).holders.values()].flatMap(each => each.handles);
    return handles.some(({ isNearLimit, isLast }) => isNearLimit || isLast);
  }

  #checkLogged({ log }: Process, event: string, { id, label }: Sent): void {
    const isLogged = log.of(event).some(({ messageId }) => messageId === id);
    this.check(isLogged, `\`${event}\` is logged`, label);
  }

  #isDone(sent: Sent): boolean {
    const { hasEffect, isDiscarded } = this.fateOf(sent);
    return hasEffect || isDiscarded || sent.defect === 'filtered';
  }

  /** Whether the broker may forget the message. */
  #isFinished(sent: Sent): boolean {
    return this.#isDone(sent) || this.#isStored(sent);
  }

  /** Whether an operator can find the message. One without a receipt of its own can't be listed, and its key's later ones wait for that. */
  #isKept(sent: Sent): boolean {
    const all = [...this.#fates.keys()];
    const earlier = all.slice(0, all.indexOf(sent)).filter(({ key }) => key !== null && key === sent.key);
    if ([...earlier, sent].some(({ defect }) => defect === 'refused')) return true;
    if (sent.defect === 'conflicting' || this.#isFinished(sent)) return true;

    return this.#mustBeStored(sent) ? this.#isStored(sent) : this.#database.receiptOf(sent)?.isListed === 1;
  }

  #mustBeStored({ defect }: Sent): boolean {
    return defect !== 'unstorable';
  }

  #isStored(sent: Sent): boolean {
    return this.#database.lettersOf(sent).length > 0;
  }
}

export function labelsOf(messages: readonly Sent[]): string {
  return messages.map(({ label }) => label).join(' ');
}
