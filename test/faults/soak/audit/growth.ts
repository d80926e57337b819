import type { Sample } from '../monitor.ts';

/** The mean of each measure in each quarter of the run. */
export type Quarters = Record<string, number[]>;

/** The library keeps these rows for a week, whatever the options, so they grow with the number of processes. */
const perProcess = ['durable_executor', 'durable_job_statistics'];

export function quartersOf(samples: readonly Sample[]): Quarters {
  const quarters = [0, 1, 2, 3].map(n => samples.slice((samples.length * n) / 4, (samples.length * (n + 1)) / 4));
  const meanOf = (name: string, part: readonly Sample[]) =>
    Number((part.reduce((sum, sample) => sum + sample[name]!, 0) / part.length).toFixed(1));

  return Object.fromEntries(
    Object.keys(samples[0] ?? {}).map(name => [name, quarters.map(part => meanOf(name, part))]),
  );
}

/** A table that is never pruned is 40 % larger in the last quarter than in the third. */
export function growthProblems(quarters: Quarters, starts: number): string[] {
  return Object.entries(quarters).flatMap(([name, means]) => {
    const level = Math.max(means[1]!, means[2]!);
    const maxRows = perProcess.includes(name) ? starts * 1.1 : level * 1.2 + 20;

    return means[3]! <= (name === 'heapMiB' ? level + 1 : maxRows)
      ? []
      : [`${name} keeps growing: ${means.join(', ')}`];
  });
}
