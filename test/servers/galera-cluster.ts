import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { MysqlServer } from '../../scripts/mysql-server.ts';
import { freePort } from '../../scripts/postgres-server.ts';

const provider = '/usr/lib/galera/libgalera_smm.so';

/** Starts MariaDB nodes that replicate with Galera (`apt-get install galera-4`), on loopback only. */
export async function startGalera(size: number): Promise<{ urls: string[]; stop(): Promise<void> }> {
  const root = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-galera-'));
  const nodes: MysqlServer[] = [];
  const addresses: string[] = [];
  const stop = async () => {
    await Promise.all(nodes.map(node => node.crash()));
    fs.rmSync(root, { recursive: true, force: true });
  };

  try {
    MysqlServer.initialise('mariadb', path.join(root, 'node0'));
    fs.chmodSync(root, 0o755);
    for (let index = 0; index < size; index++) {
      const folder = path.join(root, `node${index}`);
      const address = `127.0.0.1:${await freePort()}`;
      const receiver = `127.0.0.1:${await freePort()}`;
      const transfers = `ist.recv_addr=${receiver};ist.recv_bind=${receiver}`;
      fs.mkdirSync(folder, { recursive: true });
      // Started by root, the rsync daemon that receives the data runs as `nobody`.
      if (index > 0 && process.getuid?.() === 0) fs.chownSync(folder, 65534, 65534);
      nodes.push(
        await MysqlServer.start('mariadb', folder, {
          wsrep_on: 'ON',
          wsrep_provider: provider,
          wsrep_provider_options: `gmcast.listen_addr=tcp://${address};${transfers};gcache.size=16M`,
          wsrep_cluster_address: `gcomm://${addresses.join()}`,
          wsrep_node_address: address,
          wsrep_sst_method: 'rsync',
          wsrep_sst_receive_address: `127.0.0.1:${await freePort()}`,
          binlog_format: 'ROW',
          innodb_autoinc_lock_mode: '2',
          innodb_flush_log_at_trx_commit: '0',
        }),
      );
      addresses.push(address);
    }
  } catch (error) {
    await stop();
    throw error;
  }

  return { urls: nodes.map(node => node.url), stop };
}
