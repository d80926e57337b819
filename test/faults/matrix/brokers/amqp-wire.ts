import { framer, type Link, type Wire } from './wire.ts';

/** AMQP 0-9-1 methods, as class and method id. */
const method = {
  startOk: '10.11',
  tuneOk: '10.31',
  connectionClose: '10.50',
  channelOpen: '20.10',
  channelClose: '20.40',
  publish: '60.40',
  deliver: '60.60',
  ack: '60.80',
  reject: '60.90',
  nack: '60.120',
  confirmSelect: '85.10',
};
/** Each request that has a reply, and that reply. */
const replies: Readonly<Record<string, string>> = {
  header: '10.10',
  [method.startOk]: '10.30',
  '10.40': '10.41', // connection.open
  [method.connectionClose]: '10.51',
  [method.channelOpen]: '20.11',
  [method.channelClose]: '20.41',
  '50.10': '50.11', // queue.declare
  '60.10': '60.11', // basic.qos
  '60.20': '60.21', // basic.consume
  '60.30': '60.31', // basic.cancel
  [method.confirmSelect]: '85.11',
};
const heartbeat = Buffer.from([8, 0, 0, 0, 0, 0, 0, 0xce]);

interface Channel {
  expected: string | null;
  /** Null unless it is in confirm mode. */
  published: number | null;
  /** The bytes that the message which is being published still lacks. */
  missing: number;
  readonly unconfirmed: Set<number>;
  readonly unacknowledged: Set<number>;
}

/** Follows an AMQP connection, and keeps the server's side of the heartbeats in virtual time. */
export class AmqpWire implements Wire {
  readonly fromClient = framer(lengthOf, frame => this.#receiveFromClient(frame));
  readonly fromServer = framer(lengthOf, frame => this.#receiveFromServer(frame));
  readonly #link: Link;
  readonly #isAlarmed: () => boolean;
  readonly #channels = new Map([[0, newChannel()]]);
  /** What the client has sent since it was blocked; null if it isn't. */
  #unread: Buffer[] | null = null;
  #silentBeats = 0;

  /** @param isAlarmed whether the server has a resource alarm, which on a shared server would block every cell */
  constructor(link: Link, isAlarmed: () => boolean) {
    this.#link = link;
    this.#isAlarmed = isAlarmed;
  }

  get isWaiting(): boolean {
    return [...this.#channels.values()].some(({ expected, unconfirmed }) => expected !== null || unconfirmed.size > 0);
  }

  get unacknowledged(): number {
    return [...this.#channels.values()].reduce((sum, { unacknowledged }) => sum + unacknowledged.size, 0);
  }

  unblock(): void {
    const unread = this.#unread;
    this.#unread = null;

    if (unread !== null) this.#link.toClient(connectionMethod(61));
    unread?.forEach(frame => this.#receiveFromClient(frame));
  }

  #receiveFromClient(frame: Buffer): void {
    const name = frame[0] === 0x41 ? 'header' : methodOf(frame);
    this.#silentBeats = 0;
    if (name === method.publish && this.#unread === null && this.#isAlarmed()) {
      this.#unread = [];
      this.#link.toClient(connectionMethod(60, 'low on memory'));
    }
    if (this.#unread !== null) return void this.#unread.push(frame);

    const number = name === 'header' ? 0 : frame.readUInt16BE(1);
    if (name === method.channelOpen) this.#channels.set(number, newChannel());
    if (name === method.tuneOk) this.#takeOverHeartbeats(frame);
    const channel = this.#channels.get(number);
    if (channel !== undefined) {
      channel.expected = replies[name] ?? channel.expected;
      if (name === method.confirmSelect) channel.published = 0;
      if (endsMessage(channel, frame) && channel.published !== null) channel.unconfirmed.add(++channel.published);
      settle(channel.unacknowledged, name, frame);
    }
    this.#link.toServer(frame);
  }

  #receiveFromServer(frame: Buffer): void {
    const [name, number] = [methodOf(frame), frame.readUInt16BE(1)];
    const channel = this.#channels.get(number);

    if (channel !== undefined) {
      if (name === channel.expected) channel.expected = null;
      if (name === method.deliver) channel.unacknowledged.add(Number(frame.readBigUInt64BE(12 + frame[11]!)));
      settle(channel.unconfirmed, name, frame);
    }
    if (name === method.channelClose || name === replies[method.channelClose]) this.#channels.delete(number);
    if (name === method.connectionClose || name === replies[method.connectionClose]) this.#channels.clear();
    this.#link.toClient(frame);
  }

  /** Like the server, sends two heartbeats in each interval, and cuts a client that is silent for two intervals. */
  #takeOverHeartbeats(tuneOk: Buffer): void {
    const seconds = tuneOk.readUInt16BE(17);
    const beat = () => {
      if (this.#unread === null && ++this.#silentBeats > 4) this.#link.cut();
      this.#link.toClient(heartbeat);
      this.#link.after(seconds * 500, beat);
    };

    tuneOk.writeUInt16BE(0, 17);
    if (seconds > 0) this.#link.after(seconds * 500, beat);
  }
}

function newChannel(): Channel {
  return { expected: null, published: null, missing: 0, unconfirmed: new Set(), unacknowledged: new Set() };
}

function lengthOf(data: Buffer): number {
  if (data.length < 8) return Infinity;

  return data[0] === 0x41 ? 8 : 8 + data.readUInt32BE(3);
}

function methodOf(frame: Buffer): string {
  return frame[0] === 1 ? `${frame.readUInt16BE(7)}.${frame.readUInt16BE(9)}` : '';
}

/** A slow network may carry the rest of a message only after time has passed, so no confirm is due before its last frame. */
function endsMessage(channel: Channel, frame: Buffer): boolean {
  const [isHeader, isBody] = [frame[0] === 2, frame[0] === 3];
  if (isHeader) channel.missing = Number(frame.readBigUInt64BE(11));
  if (isBody) channel.missing -= frame.readUInt32BE(3);

  return (isHeader || isBody) && channel.missing === 0;
}

/** Removes the delivery tags that an acknowledgement covers. */
function settle(tags: Set<number>, name: string, frame: Buffer): void {
  if (![method.ack, method.nack, method.reject].includes(name)) return;

  const last = Number(frame.readBigUInt64BE(11));
  const isMultiple = name !== method.reject && (frame[19]! & 1) === 1;
  (isMultiple ? [...tags].filter(tag => tag <= last) : [last]).forEach(tag => tags.delete(tag));
}

function connectionMethod(id: number, text?: string): Buffer {
  const payload = [0, 10, 0, id, ...(text === undefined ? [] : [text.length, ...Buffer.from(text)])];

  return Buffer.from([1, 0, 0, 0, 0, 0, payload.length, ...payload, 0xce]);
}
