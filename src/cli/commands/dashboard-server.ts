import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { CliError, exitCodes } from '../cli-error.ts';

type RequestHandler = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

export interface Listening {
  readonly port: number;
  readonly close: () => Promise<void>;
}

/**
 * Serves one path on the loopback interface, on the first free port in `ports`. The path is a secret that keeps out
 * other local users, and the `Host` check prevents DNS rebinding. A wrong path or host gets a 404.
 */
export async function listen(ports: readonly number[], path: string, handle: RequestHandler): Promise<Listening> {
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
