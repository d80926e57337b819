import { sql } from '../statement.ts';

/** Makes the server abort this transaction after 15 s of idle time, unless the application has set a shorter limit. */
export const limitIdleTime = sql`
  select set_config('idle_in_transaction_session_timeout', '15s', true)
  where current_setting('idle_in_transaction_session_timeout')::interval not between interval '1 ms' and interval '15 s'
`;
