import pg from 'pg';

/** Calls `work` with the address of a fresh database, a copy of `template`, which is dropped afterwards. */
export async function inFreshDatabase(server, name, work, template = 'template1') {
  await createDatabase(server, name, template);

  try {
    return await work(`${server}/${name}`);
  } finally {
    await run(server, 'postgres', `drop database if exists ${name} with (force)`);
  }
}

export async function createDatabase(server, name, template = 'template1') {
  await run(
    server,
    'postgres',
    `drop database if exists ${name} with (force)`,
    `create database ${name} template ${template}`,
  );
}

/** Equal footing: fresh statistics, and nothing of the preparation left to write. */
export async function settleDown(server, name) {
  await run(server, name, 'vacuum analyze', 'checkpoint');
}

export async function versionOf(server) {
  const [{ server_version: version }] = await run(server, 'postgres', 'show server_version');
  return version.split(' ')[0];
}

/** The rows of the last statement. */
export async function run(server, database, ...statements) {
  const client = new pg.Client({ connectionString: `${server}/${database}` });
  await client.connect();

  try {
    let result;
    for (const statement of statements) result = await client.query(statement);
    return result.rows;
  } finally {
    await client.end();
  }
}
