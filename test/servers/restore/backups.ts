import { execFile } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import pg from 'pg';
import { asNobody, PostgresServer } from '../../../scripts/postgres-server.ts';
import { eventually } from '../../faults/processes/support/wait.ts';
import { createPostgresDatabase, dropPostgresDatabase, postgresUrl } from '../../support/postgres-databases.ts';

const run = promisify(execFile);

export type Defer = (cleanUp: () => unknown) => void;

/** An empty PostgreSQL database that can go back in time. */
export interface Database {
  readonly url: string;
  /** Resolves with a function that returns the URL of a database with the present contents. */
  backUp(): Promise<() => Promise<string>>;
}

export async function dumpedDatabase(defer: Defer): Promise<Database> {
  const url = await emptyDatabase(defer);

  return {
    url,
    async backUp() {
      const file = path.join(temporaryFolder(defer), 'dump');
      await run('pg_dump', ['--format=custom', '--file', file, url]);

      return async () => {
        const restored = await emptyDatabase(defer);
        await run('pg_restore', ['--exit-on-error', '--dbname', restored, file]);
        return restored;
      };
    },
  };
}

/** Its backup is a streaming standby that stops receiving, and is promoted after the primary has crashed. */
export async function replicatedDatabase(defer: Defer): Promise<Database> {
  const [primaryFolder, folder] = [temporaryFolder(defer), temporaryFolder(defer)];
  PostgresServer.initialise(primaryFolder);
  const primary = await PostgresServer.start(primaryFolder, { fsync: 'off' });
  defer(() => primary.crash());

  await run('pg_basebackup', ['-d', primary.url, '-D', folder, '-R', '--checkpoint=fast', '--no-sync']);
  const { uid, gid } = asNobody(folder);
  if (uid !== undefined) await run('chown', ['-R', `${uid}:${gid}`, folder]);
  // This resolves only after the promotion, so the port comes from the lock file.
  const promoted = PostgresServer.start(folder, { fsync: 'off' });
  const lockFile = path.join(folder, 'postmaster.pid');
  const [pid, , , port] = await eventually(() => {
    const text = fs.existsSync(lockFile) ? fs.readFileSync(lockFile, 'utf8') : '';
    return /^ready/m.test(text) ? text.split('\n') : null;
  });
  const url = Object.assign(new URL(primary.url), { port }).href;
  defer(async () => {
    process.kill(Number(pid), 'SIGQUIT');
    await promoted.then(server => server.crash()).catch(() => {});
  });

  return {
    url: primary.url,
    async backUp() {
      const position = await valueOf(primary.url, 'select pg_current_wal_lsn()');
      await eventually(() => valueOf(url, `select pg_last_wal_replay_lsn() >= '${String(position)}'`));
      await valueOf(url, "alter system set primary_conninfo = ''");
      await valueOf(url, 'select pg_reload_conf()');
      await eventually(() => valueOf(primary.url, 'select count(*) = 0 from pg_stat_replication'));

      return async () => {
        await primary.crash();
        await valueOf(url, 'select pg_promote()');
        return url;
      };
    },
  };
}

export async function emptyDatabase(defer: Defer): Promise<string> {
  const name = await createPostgresDatabase();
  defer(() => dropPostgresDatabase(name));

  return Object.assign(new URL(postgresUrl()), { pathname: name }).href;
}

function temporaryFolder(defer: Defer): string {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-backup-'));
  defer(() => fs.rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));

  return folder;
}

async function valueOf(url: string, text: string): Promise<unknown> {
  const client = new pg.Client({ connectionString: url });
  await client.connect();
  const { rows } = await client.query<unknown[]>({ text, rowMode: 'array' }).finally(() => client.end());

  return rows[0]?.[0];
}
