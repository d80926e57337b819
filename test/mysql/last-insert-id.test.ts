import { expect, test } from '@jest/globals';
import { useJobs } from '../support/builders.ts';
import { afterSnapshot, aJob, forEachServer } from './staging-world.ts';

forEachServer(server => {
  const on = useJobs(server);

  test.each(['41', '9007199254740993', '18446744073709551610'])(
    "staging a new job and a duplicate keeps the application's LAST_INSERT_ID() of %s",
    async id => {
      // A duplicate that the snapshot shows is never inserted.
      const [created, rows] = await afterSnapshot(
        on,
        () => on.jobs.submit(aJob('b')),
        async em => {
          await em.execute('create temporary table invoice (id bigint unsigned auto_increment primary key)');
          await em.execute(`set insert_id = ${id}`);
          await em.execute('insert into invoice () values ()');
          const results = [await on.jobs.stage(em, aJob('a')), await on.jobs.stage(em, aJob('b'))];
          const read: unknown[] = await em.execute('select cast(last_insert_id() as char) as id');
          await em.execute('drop temporary table invoice');

          return [results.map(result => result.created), read];
        },
      );

      expect(created).toEqual([true, false]);
      expect(rows).toEqual([{ id }]);
    },
  );
});
