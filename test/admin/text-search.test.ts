import { expect, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { jobEntities, Jobs } from '../../src/index.ts';
import { MemoryJobs } from '../../src/memory/index.ts';
import { useSeveral } from '../faults/processes/support/several.ts';
import { createOrm, dropOrm, forEachDriver } from '../support/orm.ts';

const note = defineJob<string>()({ name: 'note' });

const payloads = {
  umlaut: 'Frau MÜLLER, Große Straße',
  plain: 'Muller: HTTP 503',
  cyrillic: 'Ошибка оплаты',
  capitals: 'MAẞ HAŸ',
  greek: 'ΟΔΟΣ 𐐀',
  symbols: "Ä a*b?c[d]^e$(f|g){1}+.\\h%_'-",
  dotted: 'İZMİR',
  long: 'Ж'.repeat(1000),
};

const searches = {
  müller: 'umlaut',
  mULLer: 'plain',
  'http 503': 'plain',
  GROẞE: 'umlaut',
  strasse: '',
  izmir: '',
  'maß haÿ': 'capitals',
  'оШИБКА ОПЛАТЫ': 'cyrillic',
  'οδος 𐐨': 'greek',
  οδοσ: 'greek',
  "ä A*B?C[D]^E$(F|G){1}+.\\H%_'-": 'symbols',
  "A*B?C[D]^E$(F|G){1}+.\\H%_'-": 'symbols',
  'mü*r': '',
  'mü?ler': '',
  'mü.ler': '',
  'mü[l]ler': '',
  'ü|ö': '',
  'mu%r': '',
  ['ж'.repeat(1000)]: 'long',
};

async function found(jobs: Jobs | MemoryJobs): Promise<Record<string, string>> {
  await jobs.submit(Object.entries(payloads).map(([id, payload]) => note.create(payload, { id })));
  const ids: Record<string, string> = {};
  for (const text of Object.keys(searches)) {
    ids[text] = (await jobs.admin.list({ text })).jobs.map(({ id }) => id).join(' ');
  }

  return ids;
}

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 1);

  test('a text search ignores case in any script, and has no wildcards', async () => {
    expect(await found(hosts[0]!.jobs)).toEqual(searches);
  });

  test('a LATIN1 database can be searched for letters whose capitals it lacks', async () => {
    const orm = await createOrm(driver, [...jobEntities], { encoding: 'LATIN1' });
    try {
      const jobs = new Jobs({ orm });
      await jobs.submit(note.create("Müller, Straße, L'Haÿ"));

      expect((await jobs.admin.list({ text: "MÜLLER, straße, l'haÿ" })).jobs).toHaveLength(1);
    } finally {
      await dropOrm(orm);
    }
  });
});

test('a text search in memory finds the same jobs', async () => {
  expect(await found(new MemoryJobs())).toEqual(searches);
});
