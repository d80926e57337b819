import type { Msg, MsgHdrs, PermissionViolationError } from '@nats-io/transport-node';
import type { OpenJetStream } from './connection.ts';

/** How a publish request ended. `no_responders`: the subject has neither a running stream nor a subscriber. */
export type PublishReply =
  | { readonly kind: 'stored'; readonly receipt: string }
  | { readonly kind: 'refused' | 'lost'; readonly error: Error }
  | { readonly kind: 'no_responders' };

export interface PublishRequest {
  readonly subject: string;
  /** Never rejects. */
  readonly reply: Promise<PublishReply>;
  readonly isPending: () => boolean;
  /** Ends the request, unless it has ended. */
  readonly settle: (reply: PublishReply) => void;
}

/**
 * The publish requests of one connection. Replaces the client's `jetstream.publish()`, which can't cancel a request and
 * treats the first reply as the stream's confirmation, although any subscriber may reply.
 */
export class PublishRequests {
  readonly #open: OpenJetStream;
  readonly #inbox: string;
  /** By reply subject. */
  readonly #pending = new Map<string, PublishRequest>();
  #count = 0;

  constructor(open: OpenJetStream) {
    this.#open = open;
    this.#inbox = open.createInbox();

    open.client.subscribe(`${this.#inbox}.*`, {
      callback: (error, message) => (error === null ? this.#receive(message) : open.fail(error)),
    });
    void open.closed.then((error = new Error('The connection to NATS was closed.')) => {
      this.#pending.forEach(request => request.settle({ kind: 'lost', error }));
    });
    this.#watchPermissions().catch((error: Error) => open.fail(error));
  }

  /** @throws the client's error if the message exceeds `max_payload` or the connection is closed */
  send(subject: string, document: string, headers: MsgHdrs): PublishRequest {
    const replyTo = `${this.#inbox}.${++this.#count}`;
    this.#open.client.publish(subject, document, { reply: replyTo, headers });

    let resolve: (reply: PublishReply) => void;
    const request: PublishRequest = {
      subject,
      reply: new Promise(settle => (resolve = settle)),
      isPending: () => this.#pending.has(replyTo),
      settle: reply => void (this.#pending.delete(replyTo) && resolve(reply)),
    };
    this.#pending.set(replyTo, request);

    return request;
  }

  #receive(message: Msg): void {
    const reply = replyIn(message);
    if (reply !== null) {
      this.#pending.get(message.subject)?.settle(reply);
    }
  }

  /** The server sends one violation per denied message, in order, and names only its subject. */
  async #watchPermissions(): Promise<void> {
    for await (const status of this.#open.client.status()) {
      if (status.type === 'error' && isPublishDenied(status.error)) {
        const request = this.#oldestTo(status.error.subject);
        request?.settle({
          kind: 'refused',
          error: new Error(`The NATS user may not publish to "${request.subject}". Grant the permission.`),
        });
      }
    }
  }

  /** @param quoted the subject as the server quotes it, with escaped quotes and backslashes */
  #oldestTo(quoted: string): PublishRequest | undefined {
    const subject = quoted.replace(/\\(["\\])/g, '$1');
    for (const request of this.#pending.values()) {
      if (request.subject === subject) return request;
    }

    return undefined;
  }
}

export function isPublishDenied(error: unknown): error is PermissionViolationError {
  const { name, operation } = (error ?? {}) as Partial<PermissionViolationError>;
  return name === 'PermissionViolationError' && operation === 'publish';
}

interface PubAck {
  readonly stream?: unknown;
  readonly seq?: unknown;
  readonly error?: { readonly description?: unknown; readonly err_code?: unknown } | null;
}

/** Returns null for the reply of a core NATS subscriber. The stream's reply may still follow. */
function replyIn(message: Msg): PublishReply | null {
  if (message.data.length === 0 && message.headers?.code === 503) {
    return { kind: 'no_responders' };
  }

  const { stream, seq, error } = parsed(message);
  const namesStream = typeof stream === 'string' && stream !== '';
  if (typeof error?.description === 'string' && (namesStream || typeof error.err_code === 'number')) {
    return { kind: 'refused', error: new Error(error.description, { cause: error }) };
  }

  if (!namesStream || error || !Number.isInteger(seq)) {
    return null;
  }

  // A replicated stream of NATS 2.10 remembers an id before it stores the message. If it then refuses or loses the
  // message, it confirms each retry as a duplicate at position 0.
  return seq === 0
    ? {
        kind: 'refused',
        error: new Error(`The stream "${stream}" has not stored the message, but still knows its id.`),
      }
    : { kind: 'stored', receipt: `${stream}:${seq as number}` };
}

function parsed(message: Msg): PubAck {
  try {
    return message.json<PubAck | null>() ?? {};
  } catch {
    return {};
  }
}
