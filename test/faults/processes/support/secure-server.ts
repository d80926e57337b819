import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import pg from 'pg';
import { asNobody, PostgresServer } from '../../../../scripts/postgres-server.ts';

const selfSigned = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '2', '-subj', '/CN=managed'];
const access = ['hostssl all postgres all trust', 'hostssl all all all scram-sha-256', 'local all postgres trust'];

/** A PostgreSQL like a managed one: TLS only, with an untrusted certificate and a password. */
export class SecureServer {
  /** For its user `app`, without the password. */
  readonly url: string;
  readonly adminUrl: string;
  /** Holds its Unix socket, `server.key` and `server.crt`. */
  readonly folder: string;
  readonly #server: PostgresServer;

  static async start(password: string, settings: Readonly<Record<string, string>> = {}): Promise<SecureServer> {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-secure-'));
    PostgresServer.initialise(folder);
    const files = ['-keyout', 'server.key', '-out', 'server.crt'];
    execFileSync('openssl', [...selfSigned, ...files], { ...asNobody(folder), stdio: 'pipe' });
    fs.writeFileSync(path.join(folder, 'pg_hba.conf'), access.join('\n'));

    const server = await PostgresServer.start(folder, {
      ssl: 'on',
      fsync: 'off',
      unix_socket_directories: folder,
      ...settings,
    });
    const admin = new pg.Client({ connectionString: server.url, ssl: { rejectUnauthorized: false } });
    await admin.connect();
    await admin.query(`create role app login password '${password}'`);
    await admin.end();

    return new SecureServer(folder, server);
  }

  private constructor(folder: string, server: PostgresServer) {
    this.folder = folder;
    this.adminUrl = server.url;
    this.#server = server;
    this.url = server.url.replace('postgres:postgres@', 'app@');
  }

  async stop(): Promise<void> {
    await this.#server.stop();
    fs.rmSync(this.folder, { recursive: true });
  }
}
