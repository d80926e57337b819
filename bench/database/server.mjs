import path from 'node:path';
import { PostgresServer } from '../../scripts/postgres-server.ts';
import { temporaryFolder } from './temporary-folder.mjs';

/** What differs from PostgreSQL's defaults. fsync, full_page_writes and synchronous_commit stay on: a commit is a commit. */
const settings = {
  shared_buffers: '256MB',
  max_wal_size: '4GB',
  max_connections: '200',
};

/** A server of our own, the same for every system. */
export async function startServer(overrides = {}) {
  const { folder, remove } = temporaryFolder();
  const data = path.join(folder, 'postgresql');
  PostgresServer.initialise(data);
  const server = await PostgresServer.start(data, { ...settings, ...overrides });

  return {
    url: server.url.replace(/\/postgres$/, ''),
    pid: server.pid,
    /** For other files of the run. */
    folder,
    stop: async () => {
      await server.stop();
      await remove();
    },
  };
}
