import { formatRate, limitRules, parseConcurrency, parseRate, periodAdvice } from '../../core/input/parse-limit.ts';
import type { LimitKeyStatus } from '../../index.ts';
import { exitCodes, usageError } from '../cli-error.ts';
import type { OptionValues } from '../options/option.ts';
import { databaseLabel, formatCount, formatDuration, formatNumber, formatTime, shellQuote } from '../output/format.ts';
import type { Cell, Column, Printer } from '../output/printer.ts';
import { styled } from '../output/span.ts';
import { rejectExtraArgs, singleArg, type Command, type Invocation } from './command.ts';
import { confirm } from './confirm.ts';

const pageSize = 100;
const backlogOption = { summary: 'Also counts the waiting jobs of each key, up to 1,000.' };

const list: Command = {
  name: 'limits',
  summary: `Lists the limit keys that are full, paused or overridden, ${pageSize} at a time.`,
  options: { after: { value: 'KEY', summary: 'Continues the list after this key.' }, backlog: backlogOption },
  examples: ['limits'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(
      invocation,
      'For one key, use `limits show`, `set`, `clear`, `pause` or `resume`. For a queue, use `limit`.',
    );
    const { shown, values, stdout, isJson, terminal } = invocation;
    const after = values.text('after');
    const backlog = values.has('backlog');
    const found = await shown.limitKeys({ limit: pageSize + 1, backlog, ...(after !== undefined && { after }) });
    const limits = found.slice(0, pageSize);
    const next = found.length > pageSize ? limits.at(-1)!.key : null;
    if (isJson) {
      stdout.json({ limits, next });
      return exitCodes.ok;
    }

    const count = formatCount(limits.length, 'key', next !== null);
    stdout.line(databaseLabel(invocation), ` · ${count} full, paused or overridden`);
    printLimitKeys(stdout, limits, terminal.now());
    if (next !== null) {
      stdout.line(styled('dim', `Next page: limits --after=${shellQuote(next)}${backlog ? ' --backlog' : ''}`));
    }
    return exitCodes.ok;
  },
};

const show: Command = {
  name: 'limits show',
  args: 'KEY',
  summary: 'Shows the limits and the running jobs of any limit key.',
  options: { backlog: backlogOption },
  examples: ['limits show shopify:42'],
  isReadOnly: true,
  run: async invocation => {
    const { stdout, isJson, terminal } = invocation;
    const status = await statusOfArg(invocation, invocation.values.has('backlog'));
    if (isJson) {
      stdout.json(status);
    } else {
      stdout.line(databaseLabel(invocation));
      printLimitKeys(stdout, [status], terminal.now());
    }
    return exitCodes.ok;
  },
};

const set: Command = {
  name: 'limits set',
  args: 'KEY',
  summary: 'Overrides the concurrency or rate limit of a limit key. The other one stays as it is.',
  options: {
    concurrency: { value: 'N', summary: "The maximum number of running jobs. `default` restores the definition's." },
    rate: { value: 'N/PERIOD', summary: "The maximum starts per period: 40/1m. `default` restores the definition's." },
  },
  examples: ['limits set shopify:42 --concurrency 5 --rate 40/1m', 'limits set shopify:42 --rate default'],
  isReadOnly: false,
  run: async invocation => {
    const given = overrideIn(invocation.values);
    const before = await statusOfArg(invocation);
    if (before.limit.ordered && typeof given.concurrency === 'number') {
      invocation.stderr.line(styled('yellow', '! '), 'Ordered jobs run one at a time, whatever the concurrency limit.');
    }

    return setOverride(invocation, before, { concurrency: null, rate: null, ...before.override, ...given });
  },
};

const clear: Command = {
  name: 'limits clear',
  args: 'KEY',
  summary: "Removes the override of a limit key, so that the definition's limits apply. A paused key stays paused.",
  options: {},
  examples: ['limits clear shopify:42'],
  isReadOnly: false,
  run: async invocation => setOverride(invocation, await statusOfArg(invocation), { concurrency: null, rate: null }),
};

const pause = pauseCommand('pause', 'paused', 'Pauses a limit key. Running jobs continue, but no new ones start.');
const resume = pauseCommand('resume', 'resumed', 'Resumes a paused limit key.');

export const limitCommands: readonly Command[] = [list, show, set, clear, pause, resume];

function pauseCommand(verb: 'pause' | 'resume', participle: string, summary: string): Command {
  return {
    name: `limits ${verb}`,
    args: 'KEY',
    summary,
    options: {},
    examples: [`limits ${verb} shopify:42`],
    isReadOnly: false,
    run: async invocation => {
      const before = await statusOfArg(invocation);
      return changeKey(invocation, before, `would be ${participle}`, `is ${participle}`, options =>
        invocation.jobs.limits[verb](before.key, options),
      );
    },
  };
}

async function statusOfArg(invocation: Invocation, backlog = false): Promise<LimitKeyStatus> {
  const [status] = await invocation.shown.limitKeys({ keys: [singleArg(invocation, 'limit key')], backlog });
  return status!;
}

type Override = NonNullable<LimitKeyStatus['override']>;

/** The limits that the options name. Null stands for `default`. @throws CliError */
function overrideIn(values: OptionValues): Partial<Override> {
  const concurrency = limitIn(values, 'concurrency', parseConcurrency);
  const rate = limitIn(values, 'rate', parseRate);
  if (concurrency === undefined && rate === undefined) {
    throw usageError('Missing option. Specify --concurrency, --rate or both: limits set shopify:42 --rate 40/1m');
  }

  return { ...(concurrency !== undefined && { concurrency }), ...(rate !== undefined && { rate }) };
}

function limitIn<T>(values: OptionValues, name: keyof typeof limitRules, parse: (text: string) => T | null) {
  const text = values.text(name);
  if (text === undefined) {
    return undefined;
  }

  const value = parse(text);
  if (value === null && text.trim().toLowerCase() !== 'default') {
    const advice = periodAdvice(text) ?? 'To run no jobs, use `limits pause`.';
    throw usageError(
      `Invalid --${name} "${text}". Use ${limitRules[name]}, or \`default\` for the definition's limit. ${advice}`,
    );
  }
  return value;
}

function setOverride(invocation: Invocation, before: LimitKeyStatus, { concurrency, rate }: Override) {
  const parts = [
    ...(concurrency === null ? [] : [`a concurrency limit of ${formatNumber(concurrency)}`]),
    ...(rate === null ? [] : [`a rate limit of ${formatRate(rate)}`]),
  ];
  const what = parts.join(' and ') || 'the limits of its definition';
  const override = {
    ...(concurrency !== null && { concurrency }),
    ...(rate !== null && { rate: { max: rate.max, per: rate.perMs } }),
  };

  return changeKey(invocation, before, `would have ${what}`, `has ${what}`, options =>
    invocation.jobs.limits.set(before.key, parts.length === 0 ? null : override, options),
  );
}

/** Changes a key's settings: prints a preview, asks for confirmation, applies the change and prints the result. */
async function changeKey(
  invocation: Invocation,
  before: LimitKeyStatus,
  previewText: string,
  doneText: string,
  change: (options: { readonly actor: string }) => Promise<LimitKeyStatus>,
) {
  const { stdout, stderr, isJson, terminal } = invocation;
  const key = shellQuote(before.key);
  (isJson ? stderr : stdout).line(databaseLabel(invocation), `: limit key ${key} ${previewText}.`);
  if (before.running === 0 && before.full === null && !before.isPaused && before.override === null) {
    stderr.line(styled('yellow', '! '), 'This key has no running jobs and no settings. Check its spelling.');
  }
  await confirm(invocation, 'settings');

  const status = await change({ actor: terminal.actor });
  if (isJson) {
    stdout.json(status);
  } else {
    stdout.line(styled('green', '✓ '), `${key} ${doneText}. ${formatNumber(status.running)} running.`);
  }

  return exitCodes.ok;
}

const columns: readonly Column[] = [
  { title: 'LIMIT KEY' },
  { title: 'RUNNING', align: 'right' },
  { title: 'WAITING', align: 'right' },
  { title: 'RATE', align: 'right' },
  { title: '' },
];

/** Prints a table of limit keys. They are quoted for the shell, so that they can be pasted into a command. */
function printLimitKeys(stdout: Printer, keys: readonly LimitKeyStatus[], now: number): void {
  stdout.table(
    columns.filter(({ title }) => title !== 'WAITING' || keys[0]?.backlog !== undefined),
    keys.map(status => rowOf(status, now)),
  );
}

function rowOf(status: LimitKeyStatus, now: number): readonly Cell[] {
  const { key, running, backlog, limit, isPaused } = status;
  const state = stateOf(status, now);

  return [
    shellQuote(key),
    `${formatNumber(running)}${limit.concurrency === null ? '' : ` of ${formatNumber(limit.concurrency)}`}`,
    ...(backlog === undefined ? [] : [`${formatNumber(backlog.count)}${backlog.isMore ? '+' : ''}`]),
    limit.rate === null ? '' : formatRate(limit.rate),
    isPaused ? styled('yellow', state) : state,
  ];
}

function stateOf(status: LimitKeyStatus, now: number): string {
  const { isPaused, override, full, nextStartAt, limit, changedBy, updatedAt } = status;
  const settings = [isPaused && 'paused', override !== null && 'overridden'].filter(Boolean).join(', ');
  const by = changedBy === null ? '' : ` by ${changedBy}`;

  return [
    settings,
    full !== null && `at ${full} limit`,
    nextStartAt !== null && !isPaused && `next start ${formatTime(nextStartAt, now)}`,
    limit.ordered && 'ordered',
    settings !== '' && updatedAt !== null && `changed${by} ${formatDuration(now - updatedAt.getTime())} ago`,
  ]
    .filter(Boolean)
    .join(', ');
}
