/** Samples the heap after each tenth of the work. The first sample is the baseline, because code is compiled by then. */
export function heapSampler(count) {
  const samples = [];
  let done = 0;

  return {
    advance(by) {
      done += by;
      if (done < ((samples.length + 1) * count) / 10) return;
      globalThis.gc();
      samples.push(process.memoryUsage().heapUsed / 2 ** 20);
    },
    result: () => ({ done, heapMiB: Math.max(...samples), heapGrowthMiB: Math.max(...samples) - samples[0] }),
  };
}
