import { randomBytes } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { CliError, exitCodes, usageError } from '../cli-error.ts';
import { databaseLabel } from '../output/format.ts';
import { styled, textOf } from '../output/span.ts';
import { rejectExtraArgs, type Command, type Invocation } from './command.ts';
import { isSharedDatabase } from './confirm.ts';

const defaultPort = 4747;

export const dashboard: Command = {
  name: 'dashboard',
  summary: 'Serves a private dashboard on localhost. On a shared database, it is read-only without --act.',
  options: {
    act: { summary: 'Allows changes on a shared database.' },
    signals: { summary: 'Also allows sending signals, if changes are allowed.' },
    'run-again': { summary: 'Also allows running finished jobs again, if changes are allowed.' },
    'read-messages': { summary: 'Also shows the content, keys and error text of messages.' },
    port: { value: 'N', summary: `The port to listen on. Default: ${defaultPort}, or the next free port.` },
  },
  examples: ['dashboard', 'dashboard --act --database shop'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation);
    const { values, terminal, stdout, isJson } = invocation;
    const mayAct = values.has('act') || !(await isSharedDatabase(invocation));
    const pages = await invocation.openDashboard({ title: textOf(databaseLabel(invocation)), isWritable: mayAct });
    const interrupted = terminal.untilInterrupted();

    const access = {
      actor: terminal.actor,
      may: mayAct ? 'act' : 'read',
      maySignal: mayAct && values.has('signals'),
      mayRunAgain: mayAct && values.has('run-again'),
      mayReadMessages: values.has('read-messages'),
      scopes: 'all',
    } as const;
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

type RequestHandler = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

interface Listening {
  readonly port: number;
  readonly close: () => Promise<void>;
}

/**
 * Serves one path on the loopback interface, on the first free port in `ports`. The path is a secret that keeps out
 * other local users, and the `Host` check prevents DNS rebinding. A wrong path or host gets a 404.
 */
async function listen(ports: readonly number[], path: string, handle: RequestHandler): Promise<Listening> {
  let port = 0;
  const server = createServer((request, response) => {
    const [pathname] = (request.url ?? '').split('?');
    const isAllowed =
      pathname === path && [`127.0.0.1:${port}`, `localhost:${port}`].includes(request.headers.host ?? '');
    if (isAllowed) {
      void handle(request, response);
    } else {
      response.writeHead(404).end();
    }
  });
  port = await listenOnFirstFreePort(server, ports);

  return {
    port,
    close: () => {
      const closed = new Promise<void>(resolve => server.close(() => resolve()));
      server.closeAllConnections();
      return closed;
    },
  };
}

async function listenOnFirstFreePort(server: Server, ports: readonly number[]): Promise<number> {
  for (const port of ports) {
    const address = await new Promise<ReturnType<Server['address']>>((resolve, reject) => {
      const onError = (error: NodeJS.ErrnoException) => (error.code === 'EADDRINUSE' ? resolve(null) : reject(error));
      server.once('error', onError);
      server.listen(port, '127.0.0.1', () => {
        server.off('error', onError);
        resolve(server.address());
      });
    });
    if (address !== null && typeof address === 'object') {
      return address.port;
    }
  }

  throw new CliError(
    'PORT_IN_USE',
    exitCodes.problemFound,
    `Port ${ports.join(', ')} is in use. Choose another port, for example --port 4800.`,
  );
}
