import { expect, test } from '@jest/globals';
import { addColumns } from '../../../migrations/0007-durable-results-dedupe/postgresql.ts';
import { addLimits } from '../../../migrations/0008-durable-limits/postgresql.ts';
import { samplesOf } from './support/pages.ts';

// A migration keeps an existing index of the same name, whatever its definition.
test('the upgrade from 0.2 builds the indexes of the large tables as its migrations do', () => {
  const documented = samplesOf('CHANGELOG-1.md', 'sql')
    .map(({ code }) => code)
    .find(code => code.includes('durable_job_dedupe'))!
    .replaceAll(/\n +/g, ' ')
    .split('\n')
    .filter(line => line.startsWith('create index'));
  const migrated = [...addColumns(), ...addLimits()]
    .filter(sql => /^create index "\w+" on "durable_job(_attempt)?"/.test(sql))
    .map(sql => `${sql.replace('create index', 'create index concurrently').replaceAll('"', '')};`);

  expect(documented).toEqual(migrated);
});
