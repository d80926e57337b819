/** One connection through the proxy, as its protocol sees it. */
export interface Wire {
  /** Whether the server owes a reply. Virtual time stands still until it has come. */
  readonly isWaiting: boolean;
  fromClient(data: Buffer): void;
  fromServer(data: Buffer): void;
}

/** What a wire can do with its connection. */
export interface Link {
  toServer(data: Buffer | string): void;
  toClient(data: Buffer | string): void;
  cut(): void;
  /** A timer in virtual time that ends with the connection. Returns the function that cancels it. */
  after(ms: number, callback: () => void): () => void;
}

/**
 * Splits a byte stream into frames.
 *
 * @param lengthOf the length of the frame at the start of the buffer; `Infinity` if that isn't known yet
 */
export function framer(lengthOf: (data: Buffer) => number, onFrame: (frame: Buffer) => void): (data: Buffer) => void {
  let rest: Buffer = Buffer.alloc(0);

  return data => {
    rest = rest.length === 0 ? data : Buffer.concat([rest, data]);
    for (let length; rest.length > 0 && (length = lengthOf(rest)) <= rest.length;) {
      const frame = rest.subarray(0, length);
      rest = rest.subarray(length);
      onFrame(frame);
    }
  };
}

/** A protocol with one reply for each request, and the same framing in both directions. */
export function requestReplyWire(link: Link, lengthOf: (data: Buffer) => number): Wire {
  let unanswered = 0;

  return {
    get isWaiting() {
      return unanswered > 0;
    },
    fromClient: framer(lengthOf, request => {
      unanswered++;
      link.toServer(request);
    }),
    fromServer: framer(lengthOf, reply => {
      unanswered--;
      link.toClient(reply);
    }),
  };
}
