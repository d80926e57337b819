import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Receiver, Restore } from '../contracts.ts';
import { BrokerProxy } from './proxy.ts';
import { requestReplyWire } from './wire.ts';

/** An HTTP server that accepts webhooks on one path. */
export class WebhookEndpoint implements Receiver {
  readonly name = 'hooks';
  readonly proxy: BrokerProxy;
  readonly #server: http.Server;
  readonly #received: string[] = [];
  #status = 200;

  static async create(): Promise<WebhookEndpoint> {
    // Its timeouts would pass in real time.
    const server = http.createServer({ keepAliveTimeout: 0, headersTimeout: 0, requestTimeout: 0 });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const endpoint = new WebhookEndpoint(server);
    await endpoint.proxy.listen();

    return endpoint;
  }

  private constructor(server: http.Server) {
    this.proxy = new BrokerProxy((server.address() as AddressInfo).port, link => requestReplyWire(link, lengthOf));
    this.#server = server.on('request', (request, response) => {
      const status = request.url === `/${this.name}` ? this.#status : 404;
      if (status === 200) this.#received.push(request.headers['webhook-id'] as string);
      request.resume().on('end', () => response.writeHead(status, { 'content-length': 0, 'retry-after': '60' }).end());
    });
  }

  async received(): Promise<string[]> {
    return this.#received;
  }

  async applyFlowControl(): Promise<Restore> {
    return this.#answerWith(429);
  }

  async delete(): Promise<Restore> {
    return this.#answerWith(404);
  }

  async drop(): Promise<void> {
    await this.proxy.stop();
    await once(this.#server.close(), 'close');
  }

  #answerWith(status: number): Restore {
    this.#status = status;
    return () => void (this.#status = 200);
  }
}

function lengthOf(data: Buffer): number {
  const end = data.indexOf('\r\n\r\n');
  if (end < 0) return Infinity;

  return end + 4 + Number(/^content-length: (\d+)/im.exec(data.toString('latin1', 0, end))?.[1] ?? 0);
}
