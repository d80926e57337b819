import type { OrmOptions } from '../../support/orm.ts';

/** Records the statements that MikroORM logs, with their values. */
export class StatementLog {
  readonly #lines: string[] = [];

  /** Options for the ORM whose statements are recorded. */
  readonly options: OrmOptions = {
    debug: ['query', 'query-params'],
    colors: false,
    logger: message => void this.#lines.push(message),
  };

  /**
   * The statements of one call, in order. Omits what runs in the background: an earlier call's notification, the
   * listener's initial queries, and the reset of an idle MySQL connection. Also omits that connection's setup, which a
   * call needs only if the reset has happened, and the one-time check for a pooler.
   */
  async of(call: () => Promise<unknown>): Promise<string[]> {
    this.#lines.length = 0;
    await call();

    return this.#lines
      .splice(0)
      .map(line => line.replace(/^\[query\] /, '').replace(/ \[took .*$/s, ''))
      .filter(
        statement =>
          !/^select (pg_notify\(|pg_backend_pid\(|sought)|^set (@@session\.\w+ = )?@durable_job_/.test(statement),
      );
  }
}
