import { randomUUID } from 'node:crypto';
import { inFreshDatabase } from '../database/databases.mjs';
import { openApplication, purchase, Purchase } from '../host/application.mjs';
import { range } from '../measure/numbers.mjs';

const logger = { info() {}, warn() {}, error: console.error };
const publishSize = 500;
const deadPrefix = 'dead-';
const noLeases = { consumer: { $ne: '' } };
const content = JSON.stringify('x'.repeat(298));

/** Calls `work` with a rig on a fresh database and an empty queue. @throws if effects are missing or content is left */
export function withRig(server, library, { broker, hasBatches = false }, work) {
  return inFreshDatabase(server.url, 'dead_letters', async url => {
    const database = { database: 'postgresql', url, connections: 10, isLongLived: true };
    const orm = await openApplication(database, { entities: library.jobEntities });
    const opened = await broker.open(library, logger);

    try {
      await orm.schema.create();
      const rig = new Rig(library, orm, opened, hasBatches);
      const result = await work(rig);
      await rig.check();
      return result;
    } finally {
      await opened.transport.close();
      await orm.close();
    }
  });
}

/** Each phase starts a consumer with the same options and callback on a backlog, and returns its messages per second. */
class Rig {
  #library;
  #orm;
  #jobs;
  #opened;
  #hasBatches;
  #published = 0;

  constructor(library, orm, opened, hasBatches) {
    this.#library = library;
    this.#orm = orm;
    this.#jobs = new library.Jobs({ orm, logger });
    this.#opened = opened;
    this.#hasBatches = hasBatches;
  }

  async live(count, keys) {
    await this.#publish(count, keys);
    return this.#consume(count);
  }

  async store(count, keys, keyPrefix) {
    await this.#publish(count, keys, { idPrefix: deadPrefix, keyPrefix });
    const fail = () => {
      throw new this.#library.PermanentError('a bad deployment');
    };

    // The members of a failed batch run again, so they would be counted twice.
    return this.#consume(count, fail, false);
  }

  async request(count) {
    const { affected } = await this.#jobs.inbox.replayAll({}, { limit: 'all', outOfOrder: true });
    if (affected !== count) throw new Error(`${affected} of ${count} dead letters were stored.`);
  }

  replay(count, onMessage) {
    return this.#consume(count, onMessage);
  }

  /** Live messages beside replays that run as fast as they can. They have other keys, or the live ones would wait. */
  async liveBesideReplays(count, keys, letters) {
    await this.store(letters, keys, 'replayed');
    await this.request(letters);
    await this.#publish(count, keys);

    return this.#consumeBoth({ live: count, replay: letters }, () => {});
  }

  /** Live messages beside one replay of another key, which does no work until they have ended. */
  async liveBesideIdleReplay(count, keys) {
    await this.store(1, 1, 'idle');
    await this.request(1);
    await this.#publish(count, keys);

    const { live } = await this.#consumeBoth({ live: count, replay: 1 }, liveEnded => liveEnded);
    return live;
  }

  async check() {
    const em = this.#orm.em.fork();
    const [effects, left] = [await em.count(Purchase), await em.count(this.#library.InboxContent, noLeases)];
    if (effects !== this.#published || left > 0) {
      throw new Error(`${this.#published} messages had ${effects} effects, and ${left} are still stored.`);
    }
  }

  async #publish(count, keys, { idPrefix = '', keyPrefix = 'order' } = {}) {
    const metadata = { destination: 'bench', correlationId: null, traceParent: null, traceState: null };

    for (let sent = 0; sent < count; sent += publishSize) {
      const outgoing = range(Math.min(publishSize, count - sent)).map(n => {
        const message = { id: idPrefix + randomUUID(), name: 'bench', version: '1', content };
        return { ...message, ...metadata, key: `${keyPrefix}:${(sent + n) % keys}`, document: JSON.stringify(message) };
      });
      await this.#opened.transport.publish(outgoing, new AbortController().signal);
    }
    this.#published += count;
  }

  /** The time runs from the first callback to the last, so it excludes the connection and the wait for the first poll. */
  async #consume(count, onMessage = () => {}, hasBatches = this.#hasBatches) {
    const finished = Promise.withResolvers();
    let [calls, began] = [0];

    const consumer = await this.#start(hasBatches, ({ em }) => {
      began ??= performance.now();
      if (++calls === count) finished.resolve(perSecond(count - 1, began));
      onMessage();
      purchase(em, calls);
    });
    return finished.promise.finally(() => consumer.stop());
  }

  /** The time runs only while both kinds do: from when both have begun, until either has ended. */
  async #consumeBoth(counts, duringReplay) {
    const calls = { live: 0, replay: 0 };
    const ended = { live: Promise.withResolvers(), replay: Promise.withResolvers() };
    let [first, rates] = [];

    const consumer = await this.#start(this.#hasBatches, async ({ em }, { id }) => {
      const kind = id.startsWith(deadPrefix) ? 'replay' : 'live';
      const nth = ++calls[kind];
      if (calls.live > 0 && calls.replay > 0) first ??= { ...calls, at: performance.now() };
      if (kind === 'replay') await duringReplay(ended.live.promise);
      purchase(em, nth);
      if (nth < counts[kind]) return;

      const rateOf = each => perSecond(calls[each] - first[each], first.at);
      rates ??= first ? { live: rateOf('live'), replay: rateOf('replay') } : 'apart';
      ended[kind].resolve();
    });
    await Promise.all([ended.live.promise, ended.replay.promise]).finally(() => consumer.stop());
    if (rates === 'apart') throw new Error('Live messages and replays never ran together. Raise --scale.');

    return rates;
  }

  #start(hasBatches, handle) {
    const { defineMessage, messageBatchHandler } = this.#library;
    const { transport, source } = this.#opened;
    const handleAll = async (unit, messages) => {
      for (const message of messages) await handle(unit, message);
    };
    // The header supplies the keys. A definition without one would let replicas compete, unlike the single handler.
    const handler = hasBatches
      ? messageBatchHandler(defineMessage()({ name: 'bench', key: () => 'order' }), {}, handleAll)
      : async (unit, message) => handle(unit, message);

    return transport.consume(this.#jobs, source, handler);
  }
}

function perSecond(count, since) {
  return count / ((performance.now() - since) / 1000);
}
