// Records the manual's samples under test/released/<version>, with the results of those that run by themselves.
// Called by scripts/keep-release.mjs.
import fs from 'node:fs';
import path from 'node:path';
import { samplesOf } from '../test/project/docs/support/pages.ts';
import { root, run } from './run.mjs';

/** Samples that need a server, a socket, a test runner or a process of their own are only compiled. */
const needsMore =
  /\/(rabbitmq|nats|kafka|bullmq|webhook|conformance)'|@nats-io|kafkajs|@confluentinc|prometheus|temporal|fetch\(|listen\(|process\.|jest|node:test|\.mts'|MikroORM\.init/;

export function keepSamples(version, pages) {
  const folder = path.join(root, 'test/released', version, 'samples');
  fs.mkdirSync(folder, { recursive: true });

  const samples = pages.flatMap(page => {
    const name = fileNameOf(page);
    const blocks = samplesOf(page).map(({ code }) => `\`\`\`ts\n${code}\n\`\`\`\n`);
    if (blocks.length > 0) fs.writeFileSync(path.join(folder, name), blocks.join('\n'));
    return samplesOf(page).flatMap(({ code }, index) => (needsMore.test(code) ? [] : [`${name}#${index + 1}`]));
  });

  // A fragment throws, and a result that depends on chance differs between two runs.
  const [first, second] = [resultsOf(version, samples), resultsOf(version, samples)];
  const results = first.filter((line, index) => line === second[index] && !('threw' in JSON.parse(line)[1]));
  fs.writeFileSync(path.join(folder, 'results.jsonl'), `${results.join('\n')}\n`);
}

/** The name includes the page's folder, because a reference page can have the name of a guide. */
function fileNameOf(page) {
  return page.replace(/^docs\//, '').replaceAll('/', '.');
}

function resultsOf(version, samples) {
  const args = ['--disable-warning=ExperimentalWarning', 'test/released/samples/run.ts', version, ...samples];

  return run('node', args).trim().split('\n');
}
