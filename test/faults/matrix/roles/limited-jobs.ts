import type { Driver } from '../../../support/orm.ts';
import { createJournal, readJournal, violationsIn, type Rule } from '../../../support/start-journal.ts';
import type { App, Role } from '../contracts.ts';
import { handle, payloadOf, role as executor, spoil, type Payload } from './executor.ts';

const concurrency = 2;
const rate = { max: 3, perMs: 10_000 };
/** The items take turns at these keys. The last has no limits. */
const keys = ['ledger', 'tenant:a', 'api', 'tenant:b', null] as const;
type Key = (typeof keys)[number];

const sameAsExecutor = ['one item is oversized', 'missing migration'];
const duringClaims = ['SIGKILL', 'SIGSTOP', 'two SIGTERMs', 'blocked event loop', 'database crash', 'missing grant'];

/** The executor's items, with keys that are ordered, or have a concurrency or a rate limit. */
const limitedJobs: Role = {
  ...executor,
  name: 'limited jobs',
  exemptions: {
    ...executor.exemptions,
    'many items hang without a timeout':
      'they fill their keys before they fill the executor, and a full key is no alarm',
  },
  exemptionOn: (_, { name }) => (sameAsExecutor.includes(name) ? "the executor's cell covers it" : null),

  create: app => {
    const definitions = Object.values(definitionsOf(app.library));
    return app.jobs.executor({ handlers: definitions.map(each => app.jobs.handler(each, job => handle(app, job))) });
  },

  add: async (cell, ids, flaw) => {
    if (cell.items.size === ids.length) await createJournal(sql => cell.sql(sql), cell.database.name as Driver);

    const definitions = definitionsOf(cell.library);
    const submissions = ids.map((id, index) => {
      const key = keyOf(id);
      // An interrupted job would hold its ordered key until an operator acts.
      const mayRepeat = key === 'ledger' || (index % 2 === 0 && flaw !== 'kills, not repeatable');
      return definitions[key === 'ledger' || key === 'api' ? key : 'tenant'].create(
        { ...payloadOf(flaw, index), key },
        { id, onInterrupt: mayRepeat ? 'requeue' : 'hold', ...(flaw === 'hangs' && { timeout: '10s' }) },
      );
    });
    await cell.jobs.submit(submissions);
    await spoil(cell, ids, flaw);
  },

  audit: async cell => {
    const journal = await readJournal(sql => cell.sql(sql));
    return [...(await executor.audit(cell)), ...violationsIn(journal, rulesOf)];
  },
};

/** Faults strike when a claim has been sent: its jobs may hold places that the process doesn't know of. */
const limitedClaims: Role = {
  ...limitedJobs,
  name: 'claims of limited jobs',
  write: { verb: 'insert', table: 'durable_job_attempt' },
  exemptionOn: (_, { name }) => (duringClaims.includes(name) ? null : 'the cell of limited jobs covers it'),
};

export const roles = [limitedJobs, limitedClaims];

function definitionsOf({ defineJob }: App['library']) {
  const define = (name: string, limit: object) =>
    defineJob<Keyed>()({ name, onInterrupt: 'hold', limit: { key: ({ key }: Keyed) => key, ...limit } });

  return {
    ledger: define('work.ledger', { ordered: true }),
    tenant: define('work.tenant', { concurrency }),
    api: define('work.api', { rate: { max: rate.max, per: rate.perMs } }),
  };
}

/** A bad item would hold up the good ones of an ordered key, as it is meant to, so it gets another key. */
function keyOf(id: string): Key {
  const key = keys[positionOf(id) % keys.length] as Key;
  return key === 'ledger' && id.startsWith('bad-') ? 'tenant:a' : key;
}

function positionOf(id: string): number {
  return Number(id.split('-')[1]);
}

function rulesOf(id: string): Rule[] {
  const group = keyOf(id);
  if (group === null) return [];
  if (group === 'ledger') return [{ group, concurrency: 1, position: positionOf(id) }];

  return [group === 'api' ? { group, rate } : { group, concurrency }];
}

interface Keyed extends Payload {
  readonly key: Key;
}
