import { median, quantile } from '../measure/numbers.mjs';
import { pairedRatios } from '../measure/rounds.mjs';

/** In fewer rounds, two identical builds differ too often. */
export const minRounds = 20;

/** Compares the paired figures of two builds. Only rates and median latencies are judged; costs help to explain them. */
export function changesOf(before, after) {
  return Object.keys(after).map(figure => {
    const ratios = pairedRatios(after[figure], before[figure]);
    const verdict = verdictOf(figure, ratios);
    const medians = [before, after].map(figures => median(figures[figure]));

    return { figure, medians, ratios, verdict, isRegression: verdict === '**slower**' };
  });
}

function verdictOf(figure, ratios) {
  const isLatency = figure.endsWith('p50, ms');
  if (!isLatency && !figure.endsWith('/s')) return '–';
  if (ratios.length < minRounds) return `needs ${minRounds} rounds`;

  const inverses = ratios.map(ratio => 1 / ratio);
  const [speeds, times] = isLatency ? [inverses, ratios] : [ratios, inverses];
  if (isClearlyLower(speeds)) return '**slower**';
  return isClearlyLower(times) ? 'faster' : 'no clear change';
}

/** Lower by more than a tenth in the median, and lower in three quarters of the rounds. */
function isClearlyLower(ratios) {
  return median(ratios) < 0.9 && quantile(ratios, 0.75) < 1;
}
