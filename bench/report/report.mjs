import { conditionTargets, mainTargets } from '../targets.mjs';
import { judge } from './judge.mjs';
import { measurements } from './measurements.mjs';
import { format, quartiles, spread, table } from './table.mjs';

/** The terminal's report, which ends with the verdicts. */
export function report(results) {
  return [...measurements(results.rows), ...verdicts(results.rows), conditions(results)].join('\n\n');
}

/** The machine, the versions, and how quiet the machine was, for each run that contributed. */
export function conditions({ runs, rows }) {
  const lines = runs.flatMap(({ id, version, commit, scale, machine, versions, delays }) => {
    const ofRun = rows.filter(({ run }) => run === id);
    if (ofRun.length === 0) return [];
    const names = [...new Set(ofRun.map(({ cell }) => `\`${cell}\``))];
    const others = ofRun.map(({ othersPercent }) => othersPercent).filter(Number.isFinite);

    return [
      `- Measured on ${id.slice(0, 10)} at commit ${commit}${version ? ` (${version})` : ''}${scale === 1 ? '' : `, at scale ${scale}`}`,
      ofRun.length > rows.length / 2 ? '.' : ` (only ${names.join(', ')}).`,
      ` ${machine}.`,
      ...delaySentences(delays).map(sentence => ` ${sentence}`),
      others.length === 0 ? '' : ` Other programs used ${spread(others)} % of the CPU.`,
      `\n  ${Object.entries(versions)
        .map(version => version.join(' '))
        .join(', ')}.\n`,
    ];
  });

  return lines.join('').trimEnd();
}

/** What the delay proxy really added. Without a delay, there is no sentence. */
export function delaySentences(delays = []) {
  const parts = delays.map(([rttMs, addedMs]) => `${format(addedMs)} ms for ${rttMs} ms`);
  return parts.length === 0 ? [] : [`The delay proxy added ${new Intl.ListFormat('en-GB').format(parts)}.`];
}

export function verdicts(rows) {
  const [main, others] = [mainTargets, conditionTargets].map(targets => judge(targets, rows));

  return [...(main.length > 0 ? summary(main) : []), ...(others.length > 0 ? limits(others) : [])];
}

function summary(judged) {
  return [
    '### Summary',
    "Each value is our speed divided by that of the best peer or the named variant, so above 1 we are faster. Where the `must` is a ceiling, it is our cost divided by the peer's, or a count.",
    table(
      ['scenario', 'compared with', 'median [quartiles] or (range)', 'must', 'goal', 'result'],
      judged.map(each => [
        each.name,
        each.peer ?? '–',
        valueText(each),
        limit(each, each.must),
        limit(each, each.goal),
        result(each),
      ]),
      2,
    ),
  ];
}

function limits(judged) {
  return [
    '### Limits under production conditions',
    "A value is our cost per job. If the row names a peer, it is our figure divided by that peer's.",
    table(
      ['condition', 'best peer', 'value', 'must', 'goal', 'result'],
      judged.map(each => [
        each.name,
        each.peer ?? '–',
        valueText(each),
        limit(each, each.must),
        limit(each, each.goal),
        result(each),
      ]),
      2,
    ),
  ];
}

export function valueText({ values, isPaired }) {
  return (isPaired ? quartiles(values) : spread(values)) || '–';
}

function limit({ isFloor }, value) {
  return value === undefined ? '–' : `${isFloor ? '≥' : '≤'} ${value.toLocaleString('en')}`;
}

function result({ values, isMet, isGoalMet, needs }) {
  if (needs !== undefined) return values.length === 0 ? 'not measured' : `needs ${needs}`;
  if (isMet === undefined) return '–';
  if (!isMet) return '**missed**';
  return isGoalMet ? 'goal met' : 'must met';
}
