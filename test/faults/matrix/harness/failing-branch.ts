import type { TestOrm } from '../../../support/orm.ts';

/** Rejects while another branch of the same transaction is still writing effects. */
export async function failBesideWrites(em: TestOrm['em'], item: string): Promise<void> {
  const write = async () => {
    for (let n = 0; n < 50; n++) await em.execute('insert into effect (item, attempt) values (?, 0)', [item]);
  };
  const fail = async () => {
    await em.execute('select 1');
    throw new Error('one branch is broken');
  };

  await Promise.all([write(), fail()]);
}
