import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { jobEntities } from '../../../src/index.ts';
import { PgBouncer } from '../../poolers/support/pgbouncer.ts';
import { describeWith } from '../../support/describe-with.ts';
import { createOrm, dbNameOf, drivers, dropOrm, postgresUrl, type TestOrm } from '../../support/orm.ts';
import { Host } from './support/host.ts';

if (drivers.includes('postgresql')) {
  describeWith('pgbouncer', PgBouncer.isInstalled)('behind a pooler that rejects connection settings', () => {
    let bouncer: PgBouncer;
    let orm: TestOrm;
    let host: Host;
    beforeAll(async () => {
      bouncer = await PgBouncer.start(postgresUrl());
      orm = await createOrm('postgresql', jobEntities);
      const config = `
        import { defineConfig } from '@mikro-orm/postgresql';
        export default defineConfig({ clientUrl: '${bouncer.url}', dbName: '${dbNameOf(orm)}', entities: [] });`;
      host = new Host({ 'package.json': '{ "type": "module" }', 'mikro-orm.config.js': config }, [
        'core',
        'postgresql',
        'cli',
      ]);
    });
    afterAll(async () => {
      host.remove();
      await dropOrm(orm);
      await bouncer.stop();
    });

    test('a read-only command cannot write either', async () => {
      expect(await host.runs('test/cli/processes/programs/write-while-read-only.ts')).toMatchObject({
        out: 'refused\n',
      });
    });
  });
}
