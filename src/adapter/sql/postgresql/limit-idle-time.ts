import { sql } from '../statement.ts';

/** Makes the server end this transaction when its client is silent for 15 s. A shorter limit of the application stays. */
export const limitIdleTime = sql`
  select set_config('idle_in_transaction_session_timeout', '15s', true)
  where current_setting('idle_in_transaction_session_timeout')::interval not between interval '1 ms' and interval '15 s'
`;
