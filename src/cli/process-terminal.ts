import fs from 'node:fs';
import { Socket } from 'node:net';
import os from 'node:os';
import { createInterface } from 'node:readline/promises';
import { setTimeout as delay } from 'node:timers/promises';
import type { WriteStream } from 'node:tty';
import type { Output, Terminal } from './terminal.ts';

/** A `Terminal` on this process's standard streams, which may be redirected. */
export function processTerminal(): Terminal {
  const { stdin, stdout, stderr, env } = process;
  const host = os.hostname();

  return {
    input: !stdin.isTTY && isRedirected(stdin) ? () => stdin : null,
    out: outputOf(stdout, env),
    err: outputOf(stderr, env),
    ask: stdin.isTTY && stderr.isTTY ? question => askOn(stderr, question) : null,
    actor: `${userName()}@${host} (command line)`.slice(-255),
    host,
    now: Date.now,
    wait: (ms, signal) => delay(ms, undefined, { signal }).catch(() => {}),
    untilInterrupted: () => {
      const interrupted = new AbortController();
      // The listener runs once, so a second Ctrl+C terminates the process.
      process.once('SIGINT', () => interrupted.abort());
      return interrupted.signal;
    },
  };
}

/** Node represents every kind of pipe as a socket, and both a file and the null device as a file stream. */
function isRedirected(stdin: NodeJS.ReadableStream): boolean {
  return stdin instanceof fs.ReadStream ? fs.fstatSync(0).size > 0 : stdin instanceof Socket;
}

function outputOf(stream: WriteStream, env: NodeJS.ProcessEnv): Output {
  let isClosed = false;
  // EPIPE isn't an error: the reader has closed the pipe, as `| head` does.
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') {
      throw error;
    }
    isClosed = true;
  });

  return {
    write: text => void (isClosed || stream.write(text)),
    isClosed: () => isClosed,
    columns: stream.isTTY ? stream.columns : null,
    hasColors: stream.isTTY && !env.NO_COLOR && env.TERM !== 'dumb',
  };
}

async function askOn(output: NodeJS.WritableStream, question: string): Promise<string> {
  const lines = createInterface({ input: process.stdin, output });
  // Ctrl+C or end of input counts as "no".
  const ended = new Promise<string>(resolve => lines.once('close', () => resolve('')));

  try {
    return await Promise.race([lines.question(question), ended]);
  } finally {
    lines.close();
  }
}

/** Falls back to the uid, because a container's user may have no name. */
function userName(): string {
  try {
    return os.userInfo().username;
  } catch {
    return `user ${process.getuid?.() ?? ''}`.trim();
  }
}
