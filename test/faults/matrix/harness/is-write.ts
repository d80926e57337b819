import type { Write } from '../contracts.ts';

export function isWrite({ verb, table }: Write, sql: string): boolean {
  // A check of privileges writes no row, and a receiver's lease only shares the table of dead letters.
  const isOther = sql.includes('where 1 = 0') || sql.includes('lease.ordinal');

  return !isOther && new RegExp(`\\b${verb}( into|( j)? from)? \\S*\\b${table}\\b`).test(sql);
}
