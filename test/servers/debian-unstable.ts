import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';

const packages = ['mariadb-server', 'nats-server', 'rabbitmq-server'];
/** What the servers' scripts call without depending on it. */
const essential = ['bash', 'coreutils', 'dash', 'grep', 'hostname', 'mawk', 'sed'];
const programs = [
  '/usr/bin/epmd',
  '/usr/bin/mariadb-install-db',
  '/usr/lib/rabbitmq/bin/rabbitmq-server',
  '/usr/lib/rabbitmq/bin/rabbitmqctl',
  '/usr/sbin/mariadbd',
  '/usr/sbin/nats-server',
];

/**
 * Unpacks the servers whose newest versions conda-forge lacks, unless they are cached, and returns a folder with their
 * launchers. Needs root on Debian, and installs nothing on the system.
 */
export function debianUnstablePrograms(): string {
  const folder = path.join(import.meta.dirname, '../../node_modules/.cache/debian-unstable');
  const [root, bin] = [path.join(folder, 'root'), path.join(folder, 'bin')];
  if (fs.existsSync(bin)) return bin;

  fs.rmSync(folder, { recursive: true, force: true });
  for (const archive of download(path.join(folder, 'apt'))) execFileSync('dpkg-deb', ['--extract', archive, root]);
  fs.symlinkSync('mawk', path.join(root, 'usr/bin/awk'));

  fs.mkdirSync(bin);
  for (const program of programs) {
    fs.writeFileSync(path.join(bin, path.basename(program)), launcherOf(program), { mode: 0o755 });
  }

  return bin;
}

/** Downloads the packages with all their dependencies from the system's mirror, with a separate state for apt. */
function download(state: string): string[] {
  const apt = (...args: string[]) => execFileSync('apt-get', args, { encoding: 'utf8' });
  const [mirror] = apt('indextargets', '--format', '$(REPO_URI)', 'Label: Debian').split('\n');
  if (!mirror) throw new Error('apt knows no Debian mirror. Run `apt-get update`.');

  for (const each of ['lists', 'archives']) fs.mkdirSync(path.join(state, each, 'partial'), { recursive: true });
  const keyring = '/usr/share/keyrings/debian-archive-keyring.gpg';
  fs.writeFileSync(path.join(state, 'sources.list'), `deb [signed-by=${keyring}] ${mirror} sid main\n`);
  fs.writeFileSync(path.join(state, 'status'), '');
  const options = [
    `Dir::Etc::sourcelist=${state}/sources.list`,
    'Dir::Etc::sourceparts=-',
    `Dir::State=${state}`,
    `Dir::State::status=${state}/status`,
    `Dir::Cache=${state}`,
  ].flatMap(option => ['--option', option]);
  apt(...options, 'update');
  apt(...options, 'install', '--yes', '--download-only', '--no-install-recommends', ...packages, ...essential);

  const archives = fs.readdirSync(path.join(state, 'archives')).filter(name => name.endsWith('.deb'));
  return archives.map(name => path.join(state, 'archives', name));
}

/**
 * The program needs newer libraries than the system's, so it gets the unpacked `/usr` in a private mount namespace.
 * With `exec`, the tests' signals reach the server itself.
 */
function launcherOf(program: string): string {
  const inNamespace = `mount --bind "$0" /usr && PATH=/usr/sbin:/usr/bin exec ${program} "$@"`;
  return `#!/bin/sh\nexec unshare --mount --propagation private sh -c '${inNamespace}' "$(dirname "$0")/../root/usr" "$@"\n`;
}
