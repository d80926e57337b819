// Installs what the Kafka tests and benchmarks need, unless it is there: node scripts/install-kafka.ts [--optimized]
import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { withInstallLock } from './install-lock.ts';
import { retryDownload } from './retry-download.ts';

const root = path.join(import.meta.dirname, '..');
const cache = path.join(root, 'node_modules/.cache');
const compat = path.join(root, 'test/compat/kafka');
const packageName = '@confluentinc/kafka-javascript';
const client = path.join(compat, 'node_modules', packageName);
const unoptimizedMark = path.join(client, 'is-unoptimized');
const npmFlags = ['--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'];

/** Downloads Apache Kafka's jars with Maven, and returns their class path. It needs Java 17 or later. */
export function installKafkaBroker(version = process.env.KAFKA_VERSION ?? '4.4.0'): string {
  const folder = path.join(cache, `kafka-${version}`);
  const isDone = path.join(folder, 'is-complete');

  withInstallLock('kafka', () => {
    if (fs.existsSync(isDone)) return;

    const properties = [`-Dkafka.version=${version}`, `-DoutputDirectory=${folder}`];
    const args = ['--batch-mode', '--quiet', 'dependency:copy-dependencies', ...properties];
    retryDownload('Kafka', () => run('mvn', args, compat));
    fs.writeFileSync(isDone, '');
  });

  return path.join(folder, '*');
}

/**
 * Installs Confluent's client in test/compat/kafka, and links it into node_modules, where `src` and `dist` find it.
 * Without a prebuilt binary it is compiled, and `optimized`, which benchmarks need, makes that take much longer.
 */
export function installKafkaClient({ optimized = false } = {}): void {
  withInstallLock('kafka', () => {
    if (!isClientUsable() || (optimized && fs.existsSync(unoptimizedMark))) {
      retryDownload(packageName, () => run('npm', ['ci', ...npmFlags], compat));
      // The client's own fallback would download and compile OpenSSL, curl and more.
      spawnSync('node-pre-gyp', ['install'], { cwd: client, env: buildEnvironment() });
      if (!isClientUsable()) compileClient(optimized);
    }

    const link = path.join(root, 'node_modules', packageName);
    if (!fs.existsSync(link)) {
      fs.mkdirSync(path.dirname(link), { recursive: true });
      fs.symlinkSync(path.relative(path.dirname(link), client), link);
    }
  });
}

function isClientUsable(): boolean {
  const { dependencies } = JSON.parse(fs.readFileSync(path.join(compat, 'package.json'), 'utf8')) as {
    dependencies: Record<string, string>;
  };
  const program = `require('./librdkafka'); console.log(require('./package.json').version)`;
  const { stdout } = spawnSync(process.execPath, ['-e', program], { cwd: client, encoding: 'utf8' });

  return stdout?.trim() === dependencies[packageName];
}

/**
 * Needs a C++ compiler, and the headers of OpenSSL, zlib and zstd. It builds the bundled librdkafka itself, because the client's
 * build always optimizes it, and starts a hundred compilers at once.
 */
function compileClient(optimized: boolean): void {
  if (!optimized) fs.writeFileSync(unoptimizedMark, '');
  const nodeDir = path.join(fs.realpathSync(process.execPath), '../..'); // the installation has Node's headers
  const jobs = String(os.availableParallelism());

  const sources = path.join(client, 'deps/librdkafka');
  const prefix = path.join(client, 'build/deps');
  const speed = ['--disable-debug-symbols', ...(optimized ? [] : ['--disable-optimization'])];
  const features = ['--enable-ssl', '--enable-zlib', '--enable-zstd', '--no-download'];
  run('./configure', [`--prefix=${prefix}`, `--libdir=${prefix}`, ...speed, ...features], sources);
  run('make', ['--jobs', jobs, 'install-subdirs'], sources);

  run('node-gyp', ['configure', 'build', '--jobs', jobs], client, {
    npm_config_nodedir: nodeDir, // npm's own setting would override an argument, and may name another Node
    BUILD_LIBRDKAFKA: '0',
    CXXFLAGS: `-iquote deps/include/librdkafka${optimized ? '' : ' -O0'}`,
    LDFLAGS: `-Ldeps -Wl,-rpath,'$$ORIGIN/../deps'`,
  });
}

function buildEnvironment(): NodeJS.ProcessEnv {
  const folders = [path.dirname(process.execPath), path.join(compat, 'node_modules/.bin'), process.env.PATH];

  return { ...process.env, PATH: folders.join(path.delimiter) };
}

/** A failure's error has the program's output. */
function run(program: string, args: readonly string[], cwd: string, variables?: NodeJS.ProcessEnv): void {
  const env = { ...buildEnvironment(), ...variables };
  execFileSync(program, args, { cwd, env, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 28 });
}

if (process.argv[1] === import.meta.filename) {
  installKafkaBroker();
  installKafkaClient({ optimized: process.argv.includes('--optimized') });
}
