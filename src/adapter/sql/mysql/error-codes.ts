/** The PostgreSQL SQLSTATE of each error number that the library handles. MySQL's own SQLSTATE is `HY000` for most. */
const equivalents: Readonly<Record<number, string>> = {
  1020: '40001', // MariaDB: the row has changed since the snapshot
  1044: '42501',
  1054: '42703',
  1062: '23505',
  1142: '42501',
  1143: '42501',
  1146: '42P01',
  1153: '54000', // larger than `max_allowed_packet`
  1176: '42703', // an index that a hint names is missing
  1205: '55P03',
  1213: '40P01',
  1290: '25006',
  1317: '57014',
  1364: '23502', // no value for a column without a default
  1366: '22021', // not in the column's character set
  1644: 'P0001', // a trigger's `signal`
  1792: '25006',
  1836: '25006',
  1969: '57014', // MariaDB: `max_statement_time`
  3024: '57014', // MySQL: `max_execution_time`
  3819: '23514',
};

/** The SQLSTATE that PostgreSQL would report for an error of a MySQL server. Undefined for all other errors. */
export function equivalentSqlState(error: unknown): string | undefined {
  const { errno, sqlState } = (error ?? {}) as { readonly errno?: unknown; readonly sqlState?: unknown };
  if (typeof errno !== 'number' || typeof sqlState !== 'string') {
    return undefined;
  }

  // A trigger's `signal` may set any error number.
  if (sqlState === '45000') {
    return 'P0001';
  }

  // Of the other errors, only bad data and violated constraints are certain to have written nothing.
  return equivalents[errno] ?? (/^2[23]/.test(sqlState) ? sqlState : 'XX000');
}

/**
 * Whether InnoDB may have rolled back the whole transaction: after a write conflict, a lock wait timeout (with
 * `innodb_rollback_on_timeout`), a full lock table or a deadlock.
 */
export function mayEndTransaction(error: unknown): boolean {
  return [1020, 1205, 1206, 1213].includes((error as { readonly errno: number } | null)?.errno ?? 0);
}
