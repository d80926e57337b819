import { commented, commentInClients } from '../support/comments.ts';
import { forEachDriver } from '../support/orm.ts';
import { everyFactHolds } from './every-fact-holds.ts';
import { mikroOrmHarness } from './mikro-orm-harness.ts';

// `onQuery` turns prepared statements off. PostgreSQL's are the ones that an agent can break, so they stay on there.
forEachDriver(driver => {
  const options = driver === 'postgresql' ? {} : { onQuery: commented };

  everyFactHolds(() => mikroOrmHarness(driver, options, commentInClients), 'deleteAttempt');
});
