import type { Role } from '../contracts.ts';
import { handlersOf, role as executor } from './executor.ts';

const rows = ['lost COMMIT replies', 'SIGSTOP'];

/** The executor's items, in a queue with its own slots. These faults end attempts in ways that could leak a slot. */
export const role: Role = {
  ...executor,
  name: 'concurrency per queue',
  capacity: 4,
  exemptionOn: (_, { name }) => (rows.includes(name) ? null : "the executor's cell covers it"),
  create: app => app.jobs.executor({ handlers: handlersOf(app), queues: { default: 4, other: 2 } }),
};
