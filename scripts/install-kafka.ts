// Installs what the Kafka tests and benchmarks need, unless it is there: node scripts/install-kafka.ts
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';

const root = path.join(import.meta.dirname, '..');
const compat = path.join(root, 'test/compat/kafka');
const packageName = '@confluentinc/kafka-javascript';
const client = path.join(compat, 'node_modules', packageName);

/** Downloads Apache Kafka's jars with Maven, and returns their class path. It needs Java 17 or later. */
export function installKafkaBroker(version = process.env.KAFKA_VERSION ?? '4.4.0'): string {
  const folder = path.join(root, `node_modules/.cache/kafka-${version}`);
  const isDone = path.join(folder, 'is-complete');

  if (!fs.existsSync(isDone)) {
    const properties = [`-Dkafka.version=${version}`, `-DoutputDirectory=${folder}`];
    run('mvn', ['--batch-mode', '--quiet', 'dependency:copy-dependencies', ...properties], compat);
    fs.writeFileSync(isDone, '');
  }

  return path.join(folder, '*');
}

/** Installs Confluent's client in test/compat/kafka, and links it into node_modules, where `src` and `dist` find it. */
export function installKafkaClient(): void {
  if (!isClientUsable()) {
    run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'], compat);
    // The client's own fallback would download and compile OpenSSL, curl and more.
    spawnSync('node-pre-gyp', ['install'], { cwd: client, env: buildEnvironment() });
    if (!isClientUsable()) compileClient();
  }

  const link = path.join(root, 'node_modules', packageName);
  if (!fs.existsSync(link)) {
    fs.mkdirSync(path.dirname(link), { recursive: true });
    fs.symlinkSync(path.relative(path.dirname(link), client), link);
  }
}

function isClientUsable(): boolean {
  const { dependencies } = JSON.parse(fs.readFileSync(path.join(compat, 'package.json'), 'utf8')) as {
    dependencies: Record<string, string>;
  };
  const program = `require('./'); console.log(require('./package.json').version)`;
  const { stdout } = spawnSync(process.execPath, ['-e', program], { cwd: client, encoding: 'utf8' });

  return stdout?.trim() === dependencies[packageName];
}

/** Needs a C++ compiler, and the headers of OpenSSL, zlib and zstd. It takes about four minutes of one core. */
function compileClient(): void {
  const nodeDir = path.join(path.dirname(fs.realpathSync(process.execPath)), '..');
  const [headers] = fs.globSync(['include/node', 'node_modules/*/include/node'], { cwd: nodeDir });
  const local = headers === undefined ? [] : ['--nodedir', path.join(nodeDir, headers, '../..')];

  run('node-gyp', ['configure', ...local], client);
  // In a parallel build, make wants config.h before it has generated it.
  run('make', ['-C', 'build', 'librdkafka'], client);
  run('node-gyp', ['build', '--jobs', String(os.availableParallelism())], client);
}

function buildEnvironment(): NodeJS.ProcessEnv {
  const folders = [path.dirname(process.execPath), path.join(compat, 'node_modules/.bin'), process.env.PATH];

  return { ...process.env, PATH: folders.join(path.delimiter), CKJS_LINKING: 'dynamic' };
}

/** A failure's error has the program's output. */
function run(program: string, args: readonly string[], cwd: string): void {
  execFileSync(program, args, { cwd, env: buildEnvironment(), encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 28 });
}

if (process.argv[1] === import.meta.filename) {
  installKafkaBroker();
  installKafkaClient();
}
