import type { Flaw, Role } from '../contracts.ts';
import { role as executor } from '../roles/executor.ts';

const flawsOfHandlers: readonly Flaw[] = [
  'throws',
  'hangs',
  'hangs without a timeout',
  'kills',
  'kills, not repeatable',
  'slow',
];

/**
 * Completes a role that runs inside an executor and calls no application code. Where a fault needs a bad callback, the bad items
 * are jobs in the same process, and the role must keep working beside them.
 */
export function besideJobs(role: Omit<Role, 'create'>): Role {
  return {
    ...role,
    flaws: { ...Object.fromEntries(flawsOfHandlers.map(flaw => [flaw, executor.flaws[flaw]])), ...role.flaws },
    concurrency: executor.capacity,
    create: app => executor.create(app),
    add: (cell, ids, flaw) => (flaw !== null && flawsOfHandlers.includes(flaw) ? executor : role).add(cell, ids, flaw),
    states: async cell => new Map([...(await role.states(cell)), ...(await executor.states(cell))]),
    audit: async cell => [...(await role.audit(cell)), ...(await executor.audit(cell))],
  };
}
