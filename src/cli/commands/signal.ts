import fs from 'node:fs';
import { stringifyJson } from '../../core/input/parse-json.ts';
import { nextRound } from '../../core/internal-api/keys.ts';
import { isMasked } from '../../admin/operator/shown/shown-to.ts';
import { parseSignalValue } from '../../core/input/parse-signal-value.ts';
import { SignalRefusedError } from '../../index.ts';
import { usageError } from '../cli-error.ts';
import { filterOptions } from '../options/job-filter.ts';
import { readText } from '../options/read-text.ts';
import { styled } from '../output/span.ts';
import { changeByIds } from './change-jobs.ts';
import { rejectExtraArgs, type Command, type Invocation } from './command.ts';
import { confirm } from './confirm.ts';

const resultTexts = {
  sent: '✓ was sent the signal; `show` tells whether it accepted the value',
  already_sent: 'has this signal already, and keeps the first value',
  timed_out: 'has stopped waiting for this signal',
  finished: 'has finished',
  not_found: 'was not found',
};

export const signal: Command = {
  name: 'signal',
  args: 'ID NAME [JSON]',
  summary: 'Sends a job the signal that it waits for. If its schema rejects the value, it keeps waiting.',
  options: {
    file: {
      value: 'FILE',
      isList: true,
      summary: 'Reads the JSON from a file. `-`, here or in place of JSON, reads standard input.',
    },
    scope: filterOptions.scope!,
  },
  examples: ['signal order-77:review approved true', 'signal order-77:review decision --file decision.json'],
  isReadOnly: false,
  run: async invocation => {
    const [id, typedName, json, ...others] = invocation.args;
    if (id === undefined || typedName === undefined) {
      throw usageError(`Specify a job ID and a signal, for example: ${signal.examples[0]}`);
    }
    // Only a suffix can contain whitespace.
    const name = typedName.includes(':') ? typedName.trimStart() : typedName.trim();
    rejectExtraArgs({ args: others }, 'Put the JSON in quotes, or use --file FILE.');
    const value = await valueOf(invocation, json);

    return changeByIds(
      { ...invocation, args: [id] },
      {
        changeOne: (jobs, found, { actor }) =>
          jobs.sendSignal(found, name, { value, actor, ...{ [nextRound]: true } }).catch(answerOf),
        resultTexts,
        valueText: job => invocation.shown.stepValue(job, name, stringifyJson(value)),
      },
      () => confirm(invocation, 'one'),
    );
  },
};

function answerOf(error: unknown): SignalRefusedError['answer'] {
  if (!(error instanceof SignalRefusedError)) throw error;
  return error.answer;
}

async function valueOf(invocation: Invocation, json: string | undefined): Promise<unknown> {
  const files = invocation.values.list('file') ?? [];
  if (files.length + Number(json !== undefined) > 1) {
    throw usageError('Specify one value: JSON, `-` or --file FILE.');
  }

  const file = json === '-' ? json : files[0];
  return file === undefined ? valueOfArgument(invocation, json) : valueOfFile(invocation, file);
}

/** Refuses a doubtful value, because a signal can't be taken back. */
function valueOfArgument({ terminal, stderr }: Invocation, json: string | undefined): unknown {
  if (json?.trim() === '') {
    throw usageError('The value is empty, as from an unset shell variable. To send no value, pass `null`.');
  }

  // Node has already replaced the bytes that a file would be refused for.
  if (json?.includes('\ufffd')) {
    throw usageError(
      "The value contains U+FFFD, which replaces bytes that aren't UTF-8. Check its encoding, or write \\ufffd if it is meant.",
    );
  }

  const parsed = parseSignalValue(json ?? 'null');
  if (!('value' in parsed)) {
    throw usageError(
      `The value isn't valid JSON. Write it like '{"isApproved":true}' or '"text"'. To read a file, use --file FILE.`,
    );
  }

  // The pipe isn't read to see if it has data: it may never close, or feed the shell loop that runs this command.
  if (json === undefined && terminal.input !== null) {
    stderr.line(
      styled('yellow', '! '),
      'Piped input is ignored, so the value is null. Add `-` to read standard input, or `null` to send no value.',
    );
  }
  if (parsed.loss !== null) {
    throw usageError(`The value was not sent. ${parsed.loss}`);
  }

  return parsed.value;
}

async function valueOfFile({ terminal }: Invocation, file: string): Promise<unknown> {
  const [open, source] =
    file === '-' ? [terminal.input, 'standard input'] : [() => fs.createReadStream(file), `"${file}"`];
  const text = open === null ? '' : await readText(open, source);
  if (text.trim() === '') {
    const problem = file === '-' ? 'Nothing was piped to standard input' : `${source} is empty`;
    throw usageError(`${problem}. To send no value, pass \`null\`.`);
  }

  if (isMasked(text)) {
    throw usageError(`The value in ${source} contains a ‹hidden› placeholder. Write the real value instead.`);
  }

  const parsed = parseSignalValue(text);
  if (!('value' in parsed)) {
    throw usageError(`Invalid JSON in ${source}: ${parsed.message.replace(/[\r\n]+ */g, ' ')}`);
  }
  if (parsed.loss !== null) {
    throw usageError(`The value in ${source} was not sent. ${parsed.loss}`);
  }

  return parsed.value;
}
