/** A command's environment: its streams, prompt, user and clock. */
export interface Terminal {
  /** Opens stdin. Null unless it is a pipe or a file with content. */
  readonly input: (() => AsyncIterable<Uint8Array>) | null;
  /** The command's output (stdout). */
  readonly out: Output;
  /** Prompts, progress and errors (stderr). */
  readonly err: Output;
  /** Prompts the user. Null if the session isn't interactive. */
  readonly ask: ((question: string) => Promise<string>) | null;
  /** The actor for the audit log: `ann@laptop (command line)`. */
  readonly actor: string;
  /** The name of this machine. */
  readonly host: string;
  /** The current time, in ms since the Unix epoch. */
  readonly now: () => number;
  /** Resolves after `ms`, or as soon as the signal aborts. */
  readonly wait: (ms: number, signal: AbortSignal) => Promise<void>;
  /** After this call, Ctrl+C aborts the returned signal instead of terminating the process. */
  readonly untilInterrupted: () => AbortSignal;
}

export interface Output {
  readonly write: (text: string) => void;
  /** The terminal's width. Null if the stream isn't a terminal, in which case nothing is truncated. */
  readonly columns: number | null;
  readonly hasColors: boolean;
  /** Whether the reader has closed the pipe, as `| head` does. */
  readonly isClosed: () => boolean;
}
