import { randomBytes } from 'node:crypto';
import { exitCodes, wrongUse } from '../cli-error.ts';
import { isSharedDatabase } from '../guard/confirm.ts';
import { textOf } from '../screen/span.ts';
import { nameOf } from '../screen/header.ts';
import { styled } from '../screen/span.ts';
import { listen } from './dashboard-server.ts';
import type { Call, Command } from './command.ts';
import { refuseWords } from './refuse-words.ts';

const usualPort = 4747;

export const dashboard: Command = {
  name: 'dashboard',
  summary: 'Serves a private dashboard on localhost. On a shared database, it is read-only without --act.',
  options: {
    act: { summary: 'Allows changes on a shared database.' },
    port: { value: 'N', summary: `The port to listen on. Default: ${usualPort}, or the next free port.` },
  },
  examples: ['dashboard', 'dashboard --act --database shop'],
  isReadOnly: true,
  run: async call => {
    refuseWords(call);
    const { given, terminal, screen, isJson } = call;
    const mayAct = given.has('act') || !(await isSharedDatabase(call));
    const { jobs } = mayAct ? await call.openToWrite() : call;
    const interrupted = terminal.untilInterrupted();

    // Imported lazily, so that other commands don't load the dashboard.
    const { createDashboard } = await import('../../dashboard/index.ts');
    const pages = createDashboard({ jobs, title: textOf(nameOf(call)) });
    const access = { actor: terminal.actor, may: mayAct ? 'act' : 'read', scopes: 'all' } as const;
    const path = `/${randomBytes(18).toString('base64url')}/`;
    const server = await listen(portsOf(call), path, (request, response) => pages.node(request, response, access));

    const url = `http://127.0.0.1:${server.port}${path}`;
    if (isJson) {
      screen.jsonLine({ url, mayAct });
    } else {
      screen.line(nameOf(call), mayAct ? '' : ' · read-only; add --act to allow changes');
      screen.line(styled('cyan', url));
      screen.line('Anyone with this URL has access. Press Ctrl+C to stop.');
    }
    await untilAborted(interrupted);
    await server.close();

    return exitCodes.fine;
  },
};

function portsOf({ given }: Call): readonly number[] {
  const text = given.text('port');
  if (text !== undefined && !(/^\d{1,5}$/.test(text) && Number(text) <= 65_535)) {
    throw wrongUse(`Invalid --port "${text}". Use an integer from 0 to 65535.`);
  }

  // Port 0, the last resort, picks any free port.
  return text === undefined ? [...Array.from({ length: 10 }, (_, index) => usualPort + index), 0] : [Number(text)];
}

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise(resolve => {
    if (signal.aborted) {
      resolve();
    }
    signal.addEventListener('abort', () => resolve(), { once: true });
  });
}
