/** Samples the memory after each tenth of the work. The first sample is the baseline, because code is compiled by then. */
export function heapSampler(count) {
  const samples = [];
  let done = 0;

  return {
    advance(by) {
      done += by;
      if (done < ((samples.length + 1) * count) / 10) return;
      globalThis.gc();
      samples.push(process.memoryUsage());
    },
    result: () => ({ done, ...peakAndGrowth('heap', 'heapUsed'), ...peakAndGrowth('rss', 'rss') }),
  };

  function peakAndGrowth(name, field) {
    const values = samples.map(sample => sample[field] / 2 ** 20);
    return { [`${name}MiB`]: Math.max(...values), [`${name}GrowthMiB`]: Math.max(...values) - values[0] };
  }
}
