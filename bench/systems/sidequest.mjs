import { Job } from '@sidequest/core';
import { Engine } from '@sidequest/engine';

let handle;

/** Sidequest imports this file to find the class. */
export class EmptyJob extends Job {
  run(data) {
    return handle(data);
  }
}

export async function open({ orm, url, connections, options }) {
  const engine = new Engine();
  await engine.configure({
    backend: { driver: '@sidequest/mysql-backend', config: { connection: url, pool: { min: 0, max: connections } } },
    logger: { level: 'error' },
    ...options,
  });
  const count = async where => (await orm.em.execute(`select count(*) as n from sidequest_jobs where ${where}`))[0].n;

  return {
    prepare() {},

    /** Sidequest has no bulk insert, so this enqueues the first job and copies its row. */
    async submitMany([first, ...others]) {
      const { id } = await engine.build(EmptyJob).enqueue(first.data);
      const [row] = await orm.em.execute('select * from sidequest_jobs where id = ?', [id]);
      const columns = Object.keys(row).flatMap(name => (name === 'id' ? [] : [`\`${name}\``]));
      await orm.em.execute(
        `insert into sidequest_jobs (${columns.join()}) select ${columns.join()}
         from sidequest_jobs, json_table(?, '$[*]' columns (n for ordinality)) as copies where id = ?`,
        [JSON.stringify(others.map(() => 0)), id],
      );
    },

    async work(run) {
      handle = run;
      await engine.start();
    },

    unfinished: () => count(`state in ('waiting', 'claimed', 'running')`),
    remaining: async () => ({ jobs: await count('true') }),
    close: () => engine.close(),
  };
}
