import fs from 'node:fs';
import { sum } from './numbers.mjs';

const ticksPerSecond = 100;

/** CPU seconds that programs outside the benchmark have used, or that the machine's host took. Linux only; elsewhere NaN. */
export function othersCpu() {
  return machineCpu() - serverCpu(process.pid);
}

function machineCpu() {
  try {
    const [user, nice, system, , , irq, softirq, steal] = fs
      .readFileSync('/proc/stat', 'utf8')
      .split('\n', 1)[0]
      .split(/\s+/)
      .slice(1)
      .map(Number);

    return (user + nice + system + irq + softirq + steal) / ticksPerSecond;
  } catch {
    return NaN;
  }
}

/** CPU seconds that this process has used. */
export function ownCpu() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

/** CPU seconds that a server and all its descendants, dead or alive, have used. Linux only; elsewhere NaN. */
export function serverCpu(pid) {
  // A reading misses a process that ends meanwhile, so take the higher of two.
  return stat(pid) === null ? NaN : Math.max(readTree(pid), readTree(pid));
}

function readTree(pid) {
  const all = fs
    .readdirSync('/proc')
    .filter(name => /^\d+$/.test(name))
    .map(stat)
    .filter(Boolean);
  const cpuOf = ({ id, own, reaped }) =>
    own +
    reaped +
    sum(
      all.filter(({ parent }) => parent === id),
      cpuOf,
    );

  return sum(
    all.filter(({ id }) => id === pid),
    cpuOf,
  );
}

/** Resets the peak of resident memory, and returns a function that reads it, in MiB. Linux only; elsewhere empty. */
export function startMemory() {
  globalThis.gc?.();

  try {
    fs.writeFileSync('/proc/self/clear_refs', '5');
  } catch {
    return () => ({});
  }
  const before = memory('VmRSS');

  return () => ({ peakMiB: memory('VmHWM') / 1024, grownMiB: (memory('VmHWM') - before) / 1024 });
}

function memory(line) {
  return Number(fs.readFileSync('/proc/self/status', 'utf8').match(new RegExp(`${line}:\\s+(\\d+)`))[1]);
}

/** Ticks are too coarse for a few jobs. A PostgreSQL process has one thread, whose time the scheduler counts in ns. */
function mainThreadCpu(pid) {
  try {
    return Number(fs.readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e9;
  } catch {
    return 0;
  }
}

function stat(pid) {
  try {
    const text = fs.readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = text
      .slice(text.lastIndexOf(')') + 2)
      .split(' ')
      .map(Number);

    return {
      id: Number(pid),
      parent: fields[1],
      own: Math.max((fields[11] + fields[12]) / ticksPerSecond, mainThreadCpu(pid)),
      reaped: (fields[13] + fields[14]) / ticksPerSecond,
    };
  } catch {
    return null;
  }
}
