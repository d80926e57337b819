import { setTimeout as delay } from 'node:timers/promises';
import type { App, Role } from '../contracts.ts';
import { expectLogged } from '../harness/invariants.ts';
import { handlersOf, role as executor } from './executor.ts';

const rows = /^database (crash|(down|silent) for)/;
/** Recorded like a callback, so that the test learns what a watcher has seen. */
const endOf = (id: string, state: string | undefined) => `watch of ${id}: ${state}`;

/** The executor's items, each followed from its first start by a client that reconnects after an error. */
export const role: Role = {
  ...executor,
  name: 'watchers',
  isSampled: false,
  exemptionOn: ({ hasSingleWriter }, { name }) =>
    rows.test(name) && !hasSingleWriter ? null : 'a watch only reads, and holds nothing',

  create: app => {
    app.jobs.events.subscribe(event => {
      if (event.event === 'attempt_started') void follow(app, event.id);
    });
    return app.jobs.executor({ handlers: handlersOf(app) });
  },

  states: async cell => {
    const states = await executor.states(cell);
    const recorded = new Set(cell.starts.map(({ id }) => id));
    for (const [id, state] of states) {
      if (state === 'done' && !recorded.has(endOf(id, 'succeeded'))) states.set(id, 'pending');
    }

    return states;
  },

  audit: async cell => {
    await expectLogged(cell, /watch_failed/, 0);
    const jobs = await cell.sql<{ id: string; state: string }>('select id, state from durable_job');
    const right = new Set(jobs.flatMap(({ id, state }) => [id, endOf(id, state)]));
    const wrong = cell.starts.filter(({ id }) => !right.has(id)).map(({ id }) => `${id} is not the job's last state`);

    return [...wrong, ...(await executor.audit(cell))];
  },
};

async function follow(app: App, id: string): Promise<void> {
  try {
    let last: string | undefined;
    for await (const { state } of app.jobs.watch(id)) last = state;
    app.recordStart(endOf(id, last), 0);
  } catch {
    await delay(10_000);
    await follow(app, id);
  }
}
