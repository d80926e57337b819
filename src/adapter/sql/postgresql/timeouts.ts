import { sql } from '../statement.ts';

/** Each statement keeps the application's own timeout if that is shorter. */
export const timeouts = {
  /** Makes the server cancel a statement of this transaction after 3 s, which JIT compilation alone could take. */
  statement: sql`
    select set_config('jit', 'off', true), case
      when current_setting('statement_timeout')::interval not between interval '1 ms' and interval '3 s'
      then set_config('statement_timeout', '3s', true)
    end
  `,
  /** Makes the server abort this transaction after 15 s of idle time. */
  idle: sql`
    select set_config('idle_in_transaction_session_timeout', '15s', true)
    where current_setting('idle_in_transaction_session_timeout')::interval not between interval '1 ms' and interval '15 s'
  `,
};
