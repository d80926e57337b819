import { randomUUID } from 'node:crypto';
import { inFreshDatabase } from '../database/databases.mjs';
import { openApplication, purchase, Purchase } from '../host/application.mjs';
import { range } from '../measure/numbers.mjs';

const logger = { info() {}, warn() {}, error: console.error };
const publishSize = 500;

/** Calls `work` with a rig on a fresh database and an empty queue. @throws if effects are missing or content is left */
export function withRig(server, library, broker, work) {
  return inFreshDatabase(server.url, 'dead_letters', async url => {
    const database = { database: 'postgresql', url, connections: 10, isLongLived: true };
    const orm = await openApplication(database, { entities: library.jobEntities });
    const opened = await broker.open(library, logger);

    try {
      await orm.schema.create();
      const rig = new Rig(library, orm, opened);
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
  #published = 0;

  constructor(library, orm, opened) {
    this.#library = library;
    this.#orm = orm;
    this.#jobs = new library.Jobs({ orm, logger });
    this.#opened = opened;
  }

  async live(count, keys) {
    await this.#publish(count, keys);
    return this.#consume(count);
  }

  async store(count, keys) {
    await this.#publish(count, keys);
    return this.#consume(count, () => {
      throw new this.#library.PermanentError('a bad deployment');
    });
  }

  async request(count) {
    const { affected } = await this.#jobs.inbox.replayAll({}, { limit: 'all' });
    if (affected !== count) throw new Error(`${affected} of ${count} dead letters were stored.`);
  }

  replay(count, onMessage) {
    return this.#consume(count, onMessage);
  }

  async check() {
    const em = this.#orm.em.fork();
    const [effects, left] = [await em.count(Purchase), await em.count(this.#library.InboxContent)];
    if (effects !== this.#published || left > 0) {
      throw new Error(`${this.#published} messages had ${effects} effects, and ${left} are still stored.`);
    }
  }

  async #publish(count, keys) {
    const metadata = { destination: 'bench', correlationId: null, traceParent: null, traceState: null };

    for (let sent = 0; sent < count; sent += publishSize) {
      const outgoing = range(Math.min(publishSize, count - sent)).map(n => {
        const message = { id: randomUUID(), name: 'bench', version: '1', content: 'x'.repeat(300) };
        return { ...message, ...metadata, key: `order:${(sent + n) % keys}`, document: JSON.stringify(message) };
      });
      await this.#opened.transport.publish(outgoing, new AbortController().signal);
    }
    this.#published += count;
  }

  /** The time runs from the first callback to the last, so it excludes the connection and the wait for the first poll. */
  async #consume(count, onMessage = () => {}) {
    const { transport, source } = this.#opened;
    const finished = Promise.withResolvers();
    let [calls, began] = [0];

    const consumer = await transport.consume(this.#jobs, { ...source, keepDeadLetters: true }, async ({ em }) => {
      began ??= performance.now();
      if (++calls === count) finished.resolve((count - 1) / ((performance.now() - began) / 1000));
      onMessage();
      purchase(em, calls);
    });
    return finished.promise.finally(() => consumer.stop());
  }
}
