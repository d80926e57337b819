/*
 * Profiles Node's CPU in one phase of the message pipeline, after the warm-up.
 *
 *   npm run bench -- profile [--phase consume|run|broker|kafka] [--size 50] [--count 20000] [--system pg-boss] [--statements]
 *
 * `--size 1` profiles single messages.
 */
import fs from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { cellNamed } from './cells.mjs';
import { drainKafka } from './cells/kafka.mjs';
import { inBatches, phases as pipelinePhases } from './cells/pipeline.mjs';
import { variant } from './cells/variants.mjs';
import { positiveInteger, positiveNumber } from './flags.mjs';
import { sum } from './measure/numbers.mjs';
import { format, table } from './report/table.mjs';
import { withWarmRigs } from './rig/run-cell.mjs';

const phases = { ...pipelinePhases, kafka: drainKafka };
const { phase, system, size, count, ...options } = parseOptions();
const profileFile = path.join(import.meta.dirname, 'results', `${system}-${phase}-${size}.cpuprofile`);
fs.mkdirSync(path.dirname(profileFile), { recursive: true });

const profiled = size === 1 ? variant(system) : inBatches(system, size);
const cell = cellNamed(phase === 'kafka' ? 'kafka' : 'pipeline');
const result = await withWarmRigs(cell, [profiled], options, async ([rig]) => {
  if (phase === 'run') await phases.consume(rig, { count });
  const measured = await phases[phase](rig, { count, profileFile });
  if (phase === 'consume') await phases.run(rig);

  return measured;
});

const { nodes } = JSON.parse(fs.readFileSync(profileFile, 'utf8'));
console.log(selfTimes('package', 12, ({ url, functionName }) => packageOf(url) ?? functionName));
console.log(
  selfTimes('function', 40, frame => `${frame.functionName} ${path.basename(frame.url)}:${frame.lineNumber + 1}`),
);
const figures = [result.rate, result.nodeMicros, result.serverMicros, result.statements].map(format);
console.log(table(['per second', 'Node CPU, µs', 'server CPU, µs', 'statements'], [figures], 0));
console.log(`\nOpen ${profileFile} in Chrome's DevTools for the call tree.`);

function parseOptions() {
  const text = value => ({ type: 'string', default: value });
  const { values } = parseArgs({
    options: {
      phase: text('broker'),
      system: text('ours'),
      size: text('50'),
      count: text('20000'),
      scale: text('1'),
      statements: { type: 'boolean' },
    },
  });
  const [size, count] = ['size', 'count'].map(name => positiveInteger(values, name));

  if (!Object.hasOwn(phases, values.phase)) throw new Error(`--phase takes ${Object.keys(phases).join(', ')}.`);
  if (!['ours', 'pg-boss'].includes(values.system)) throw new Error('--system takes ours, pg-boss.');
  return { ...values, size, count, scale: positiveNumber(values, 'scale') };
}

function selfTimes(title, limit, nameOf) {
  const hitsOf = group => sum(group, node => node.hitCount);
  const total = hitsOf(nodes);
  const lines = [...Map.groupBy(nodes, node => nameOf(node.callFrame))]
    .map(([name, group]) => [name, hitsOf(group)])
    .toSorted(([, a], [, b]) => b - a)
    .slice(0, limit)
    .map(([name, hits]) => [name, format((100 * hits) / total)]);

  return `${table([title, 'self time, %'], lines, 1)}\n`;
}

function packageOf(url) {
  if (url === '') return undefined;
  if (url.startsWith('node:')) return 'Node';
  const [, dependency] = url.match(/.*node_modules\/((?:@[^/]+\/)?[^/]+)/) ?? [];

  return dependency ?? (url.includes('/dist/') ? 'mikro-orm-jobs' : 'benchmark');
}
