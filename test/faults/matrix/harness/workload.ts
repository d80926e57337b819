import type { Cell } from './cell.ts';

/** A backlog, behind two callbacks that outlast most faults: one that may be repeated after a crash, and one that may not. */
export async function addWorkload(cell: Cell): Promise<string[]> {
  const slow = 'slow' in cell.role.flaws ? await cell.add(2, 'slow') : [];

  return [...slow, ...(await cell.addBacklog())];
}
