import { expect, test } from '@jest/globals';
import { jobEntities, Jobs } from '../../src/index.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';

forEachDriver(driver => {
  test.each(['DurableJobAudit', 'DurableJobStep', 'DurableInboxContent'])(
    'a configuration without %s is refused',
    async name => {
      const entities = jobEntities.filter(({ meta }) => meta.className !== name);
      const orm = await createOrm(driver, entities, { createSchema: false });

      expect(() => new Jobs({ orm })).toThrow(`The ORM doesn't know ${name}: add \`...jobEntities\``);
      await dropOrm(orm);
    },
  );
});
