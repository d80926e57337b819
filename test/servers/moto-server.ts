import path from 'node:path';
import { condaPrograms } from '../../scripts/conda-programs.ts';
import { freePort } from '../../scripts/postgres-server.ts';
import { ServerProcess } from '../brokers/support/server-process.ts';

/** Keeps the AWS SDKs from reading this machine's configuration or asking the instance metadata service. */
export const withoutAws = {
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: '/dev/null',
  AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
};

/** Starts Moto, an emulator of AWS, on a free port. */
export async function startMoto(): Promise<{ url: string; stop(): Promise<void> }> {
  const program = path.join(condaPrograms('moto', 'moto'), 'moto_server');
  const port = String(await freePort());
  const args = ['--host', '127.0.0.1', '--port', port];
  const server = new ServerProcess({ program, args, env: withoutAws, ready: 'Running on' });
  await server.start();

  return { url: `http://127.0.0.1:${port}`, stop: () => server.crash() };
}
