// Runs cells of the fault matrix. See README.md.
//   node test/faults/matrix/main.ts [--sample] [--list] [--parallel <n>] [--repeat <n>] [pattern…]
import { parseArgs } from 'node:util';
import { bundleForChildren } from '../../support/child.ts';
import { mysqlFlavors, startMysql, urlVariables } from '../../support/mysql.ts';
import { startPostgres } from '../../support/postgres.ts';
import { stopSharedServers } from './brokers/shared-servers.ts';
import { loadTable, runCell, sampleOf, withoutMissingBrokers, type TableCell } from './harness/table.ts';

const { values: flags, positionals: patterns } = parseArgs({
  allowPositionals: true,
  options: {
    sample: { type: 'boolean' },
    list: { type: 'boolean' },
    parallel: { type: 'string', default: '4' },
    repeat: { type: 'string', default: '1' },
  },
});
const table = await loadTable();
const matching = (flags.sample ? sampleOf(table) : table).filter(({ title }) => {
  return patterns.length === 0 || patterns.some(pattern => new RegExp(pattern).test(title));
});
const selected = flags.list ? matching : await Promise.all(matching.map(withoutMissingBrokers));
const exempt = selected.filter(({ exemption }) => exemption !== null);
const cells = selected.filter(({ exemption }) => exemption === null);

exempt.forEach(({ title, exemption }) => console.log(`n/a   ${title} (${exemption})`));
if (flags.list) {
  cells.forEach(({ title }) => console.log(`      ${title}`));
} else {
  const runs = Array.from({ length: Number(flags.repeat) }, () => cells).flat();
  const failed = await runAll(runs);
  console.log(`\n${runs.length - failed} passed, ${failed} failed, ${exempt.length} don't apply`);
  process.exitCode = failed === 0 && selected.length > 0 ? 0 : 1;
}

/** @returns how many failed */
async function runAll(all: readonly TableCell[]): Promise<number> {
  bundleForChildren();
  const servers = await startServers(all.map(({ database }) => database.name));
  // Each server of a cell registers a listener for the exit.
  process.setMaxListeners(0);
  // Brokers have process groups of their own, which the signal doesn't reach.
  for (const signal of ['SIGINT', 'SIGTERM']) {
    process.once(signal, () => void stopSharedServers().then(() => process.exit(1)));
  }

  const queue = all.values();
  let failed = 0;
  const runQueued = async () => {
    for (const cell of queue) {
      if (!(await passes(cell))) failed++;
    }
  };
  await Promise.all(Array.from({ length: Number(flags.parallel) }, runQueued));
  await stopSharedServers();
  await Promise.all(servers.map(server => server.stop()));

  return failed;
}

/** Starts the servers that cells share, unless the environment names them. */
async function startServers(databases: readonly string[]): Promise<Array<{ stop(): Promise<void> }>> {
  const servers = databases.includes('postgresql') ? [await startPostgres()] : [];
  process.env.TEST_PG_URL = servers[0]?.url ?? '';

  for (const flavor of mysqlFlavors.filter(each => databases.includes(each) && !process.env[urlVariables[each]])) {
    servers.push(await startMysql(flavor));
    process.env[urlVariables[flavor]] = servers.at(-1)!.url;
  }
  return servers;
}

async function passes(cell: TableCell): Promise<boolean> {
  const began = performance.now();

  try {
    await runCell(cell);
    console.log(`ok    ${cell.title} (${Math.round((performance.now() - began) / 1000)} s)`);
    return true;
  } catch (error) {
    console.log(`FAIL  ${cell.title}\n${(error as Error).message.replaceAll(/^/gm, '        ')}`);
    return false;
  }
}
