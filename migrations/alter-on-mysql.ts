/** A column or an index of one of the library's tables. */
export interface TablePart {
  readonly table: string;
  readonly kind: 'column' | 'index';
  readonly name: string;
  readonly definition: string;
}

/** An `alter table` that waits for an open transaction blocks every new statement on its table, by default for a day or more. */
const lockWaitSeconds = 5;

/**
 * Returns the statements that add or drop these parts on MySQL and MariaDB. They use session variables, so they must share a
 * connection.
 *
 * DDL commits implicitly, so a migration that failed halfway must be able to run again. MySQL has no `add column if not exists`,
 * which is why each change is a prepared statement that depends on the catalog.
 */
export function alterOnMysql(verb: 'add' | 'drop', parts: readonly TablePart[], schema: string | undefined): string[] {
  return [
    `set @durable_job_ddl_wait = @@lock_wait_timeout, lock_wait_timeout = ${lockWaitSeconds}`,
    ...parts.flatMap(part => alterIfNeeded(verb, part, schema)),
    'set lock_wait_timeout = @durable_job_ddl_wait',
  ];
}

function alterIfNeeded(verb: 'add' | 'drop', part: TablePart, schema: string | undefined): string[] {
  const { table, kind, name, definition } = part;
  const prefix = schema ? `\`${schema.replaceAll('`', '``')}\`.` : '';
  const alter = `alter table ${prefix}${table} ${verb} ${kind} ${name}${verb === 'add' ? ` ${definition}` : ''}`;
  const isNeeded = `${verb === 'add' ? 'not exists' : 'exists'} (
    select 1 from information_schema.${kind === 'column' ? 'columns' : 'statistics'}
    where table_schema = ${schema ? literal(schema) : 'database()'} and table_name = '${table}' and ${kind}_name = '${name}'
  )`;

  return [
    `set @durable_job_ddl = if(${isNeeded}, ${literal(alter)}, 'do 0')`,
    `prepare alter_${table} from @durable_job_ddl`,
    `execute alter_${table}`,
    `deallocate prepare alter_${table}`,
  ];
}

function literal(text: string): string {
  return `'${text.replaceAll(/['\\]/g, '$&$&')}'`;
}
