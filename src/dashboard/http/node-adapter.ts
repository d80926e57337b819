import type { IncomingMessage, ServerResponse } from 'node:http';

/** A `node:http`, Express or Fastify request. */
export type NodeRequest =
  | (IncomingMessage & { readonly body?: unknown })
  | { readonly raw: IncomingMessage; readonly body?: unknown };

/** A `node:http` or Express response, or a Fastify reply. */
export type NodeResponse = ServerResponse | FastifyReply;

interface FastifyReply {
  readonly raw: ServerResponse;
  code(status: number): unknown;
  header(name: string, value: string): unknown;
  send(payload?: unknown): unknown;
}

const forwardedHeaders = ['host', 'origin', 'sec-fetch-site', 'content-type'] as const;

/** Converts a Node request to a Fetch API `Request`. Only the query string of its URL is kept. */
export function requestOf(request: NodeRequest): Request {
  const incoming = isWrapper(request) ? request.raw : request;
  const { method = 'GET', url = '', headers } = incoming;
  const [, query = ''] = url.split(/\?(.*)/s);
  const entries = forwardedHeaders.flatMap(name => {
    const value = headers[name];
    return typeof value === 'string' ? [[name, value] as [string, string]] : [];
  });
  const hasBody = method !== 'GET' && method !== 'HEAD';

  return new Request(`http://dashboard.invalid/?${query}`, {
    method,
    headers: entries,
    ...(hasBody && { body: bodyOf(incoming, request.body), duplex: 'half' }),
  });
}

export async function send(response: Response, to: NodeResponse): Promise<void> {
  const body = Buffer.from(await response.arrayBuffer());
  if (isWrapper(to)) {
    // Don't write to `raw`: that would skip the hooks in which plugins add their cookies and headers.
    to.code(response.status);
    response.headers.forEach((value, name) => void to.header(name, value));
    // A reply is thenable. Await it, because Fastify sends a second response if the route returns before the first is
    // written.
    await to.send(body.length === 0 ? undefined : body);
    return;
  }

  to.statusCode = response.status;
  response.headers.forEach((value, name) => void to.setHeader(name, value));
  to.end(body);
}

/** Detects Fastify's request and reply, which wrap Node's objects in `raw`. */
function isWrapper<T extends object>(value: T): value is Extract<T, { readonly raw: object }> {
  return 'raw' in value && !('pipe' in value);
}

/** The body that a body parser has already read, or else the request stream. */
function bodyOf(incoming: IncomingMessage, parsed: unknown): string | ReadableStream<Uint8Array> {
  if (typeof parsed === 'string' || Buffer.isBuffer(parsed)) {
    return parsed.toString();
  }
  if (typeof parsed === 'object' && parsed !== null && incoming.readableEnded) {
    return new URLSearchParams(fieldsOf(parsed)).toString();
  }

  return streamOf(incoming);
}

/**
 * Wraps the request body in a web stream that reads only on demand. If the reader cancels, the rest of the body is read
 * and discarded, because destroying the request could close the socket before the response is sent.
 */
function streamOf(incoming: IncomingMessage): ReadableStream<Uint8Array> {
  const chunks = incoming.iterator({ destroyOnReturn: false }) as AsyncIterableIterator<Buffer>;

  return new ReadableStream(
    {
      pull: async stream => {
        const next = await chunks.next();
        return next.done ? stream.close() : stream.enqueue(next.value);
      },
      cancel: async () => {
        await chunks.return?.();
        incoming.resume();
      },
    },
    { highWaterMark: 0 },
  );
}

/** A body parser returns a repeated field as an array. */
function fieldsOf(body: object): [string, string][] {
  return Object.entries(body).flatMap(([name, value]) =>
    (Array.isArray(value) ? value : [value]).map((each): [string, string] => [name, String(each)]),
  );
}
