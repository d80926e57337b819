import { randomBytes } from 'node:crypto';
import { exitCodes, usageError } from '../cli-error.ts';
import { isSharedDatabase } from './confirm.ts';
import { textOf } from '../output/span.ts';
import { databaseLabel } from '../output/database-label.ts';
import { styled } from '../output/span.ts';
import { listen } from './dashboard-server.ts';
import type { Invocation, Command } from './command.ts';
import { rejectExtraArgs } from './positional-args.ts';

const defaultPort = 4747;

export const dashboard: Command = {
  name: 'dashboard',
  summary: 'Serves a private dashboard on localhost. On a shared database, it is read-only without --act.',
  options: {
    act: { summary: 'Allows changes on a shared database.' },
    port: { value: 'N', summary: `The port to listen on. Default: ${defaultPort}, or the next free port.` },
  },
  examples: ['dashboard', 'dashboard --act --database shop'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation);
    const { values, terminal, stdout, isJson } = invocation;
    const mayAct = values.has('act') || !(await isSharedDatabase(invocation));
    const { jobs } = mayAct ? await invocation.connectWritable() : invocation;
    const interrupted = terminal.untilInterrupted();

    // Imported lazily, so that other commands don't load the dashboard.
    const { createDashboard } = await import('../../dashboard/index.ts');
    const pages = createDashboard({ jobs, title: textOf(databaseLabel(invocation)) });
    const access = { actor: terminal.actor, may: mayAct ? 'act' : 'read', scopes: 'all' } as const;
    const path = `/${randomBytes(18).toString('base64url')}/`;
    const server = await listen(portsOf(invocation), path, (request, response) =>
      pages.node(request, response, access),
    );

    const url = `http://127.0.0.1:${server.port}${path}`;
    if (isJson) {
      stdout.jsonLine({ url, mayAct });
    } else {
      stdout.line(databaseLabel(invocation), mayAct ? '' : ' · read-only; add --act to allow changes');
      stdout.line(styled('cyan', url));
      stdout.line('Anyone with this URL has access. Press Ctrl+C to stop.');
    }
    await untilAborted(interrupted);
    await server.close();

    return exitCodes.ok;
  },
};

function portsOf({ values }: Invocation): readonly number[] {
  const text = values.text('port');
  if (text !== undefined && !(/^\d{1,5}$/.test(text) && Number(text) <= 65_535)) {
    throw usageError(`Invalid --port "${text}". Use an integer from 0 to 65535.`);
  }

  // Port 0, the last resort, picks any free port.
  return text === undefined ? [...Array.from({ length: 10 }, (_, index) => defaultPort + index), 0] : [Number(text)];
}

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    if (signal.aborted) {
      resolve();
    }
    signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
