import type { Write } from '../contracts.ts';

export function isWrite({ verb, table }: Write, sql: string): boolean {
  // A check of privileges writes no row.
  return new RegExp(`\\b${verb}( into|( j)? from)? \\S*\\b${table}\\b`).test(sql) && !sql.includes('where 1 = 0');
}
