import type { MikroORM } from '@mikro-orm/core';
import { Readable } from 'node:stream';
import type { Database } from '../../../src/cli/orm/database.ts';
import { run } from '../../../src/cli/run.ts';
import type { TestJobs } from '../../support/builders.ts';
import { isMysql } from '../../support/orm.ts';

export interface Said {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

interface Place {
  /** The chunks that are piped into the command. */
  readonly piped?: Iterable<Uint8Array>;
  /** The answers to prompts; if absent, the command is non-interactive. */
  readonly answers?: readonly string[];
  /** The terminal's width; if absent, the output goes to a pipe. */
  readonly columns?: number;
  readonly hasColors?: boolean;
  readonly database?: Partial<Database>;
  /** The host name. Test executors run on `alpha`. */
  readonly host?: string;
  /** Keeps the connection writable during a read-only command, for tests that write on it meanwhile. */
  readonly isShared?: boolean;
  /** Ctrl+C. */
  readonly interrupted?: AbortSignal;
  /** Sees each piece of output as it is written. */
  readonly onWrite?: (text: string) => void;
  /** Runs while a prompt is waiting for its answer. */
  readonly onAsk?: () => Promise<void>;
  /** Runs in place of each pause, such as between two polls of `tail`. */
  readonly onWait?: () => void | Promise<void>;
}

/** Simulates an operator who types commands. A read-only command can't write. */
export class Operator {
  readonly #on: TestJobs;
  readonly #place: Place;

  constructor(on: TestJobs, place: Place = {}) {
    this.#on = on;
    this.#place = place;
  }

  async types(...args: readonly string[]): Promise<Said> {
    const {
      piped,
      answers,
      columns = null,
      hasColors = false,
      host = 'alpha',
      interrupted,
      onWrite,
      onAsk,
      onWait = () => new Promise<void>(resolve => setImmediate(resolve)),
      isShared = false,
    } = this.#place;
    const { jobs, orm, clock, driver } = this.#on;
    const left = [...(answers ?? [])];
    const said = { out: '', err: '' };
    const output = (stream: 'out' | 'err') => ({
      columns,
      hasColors,
      isClosed: () => false,
      write: (text: string) => {
        said[stream] += text;
        onWrite?.(text);
      },
    });

    const code = await run(
      args,
      {
        input: piped === undefined ? null : () => Readable.from(piped),
        out: output('out'),
        err: output('err'),
        ask:
          answers === undefined
            ? null
            : async question => {
                said.err += question;
                await onAsk?.();
                return left.shift() ?? '';
              },
        actor: 'ann@alpha (command line)',
        host,
        now: () => clock.now() / 1000,
        wait: async () => onWait(),
        untilInterrupted: () => interrupted ?? new AbortController().signal,
      },
      async ({ isReadOnly }) => {
        const guard = async (on: boolean) => {
          if (driver === 'sqlite' && !isShared) await orm.em.fork().execute(`pragma query_only = ${on ? 'on' : 'off'}`);
        };
        await guard(isReadOnly);
        const database = { name: 'shop', host: null, isLocal: true, ...this.#place.database };
        const dialect = isMysql(driver) ? 'mysql' : driver;

        const close = () => guard(false);
        return { jobs, orm: orm as unknown as MikroORM, database, dialect, close };
      },
    );

    return { code, ...said };
  }
}
