import { SilenceReport } from '../../../../src/adapter/silence/silence-report.ts';
import { SilenceWatch } from '../../../../src/adapter/silence/silence-watch.ts';
import type {
  ConnectionState,
  Holder,
  Question,
  Verdict,
  WatchedPool,
} from '../../../../src/adapter/silence/watched-pool.ts';
import { Log } from '../../../executor/support/log.ts';
import { ManualTicks } from './manual-ticks.ts';

export interface Connection {
  awaits: ConnectionState['awaits'];
  holder: Holder;
  read: number;
  sent: number;
  isOpaque: boolean;
  isGivenUp?: boolean;
  bytes?: number;
  /** What the server says about it. */
  verdict: Verdict;
  closedAt?: number;
  error?: Error;
  sessionEndedAt?: number;
}

/** `silent` sends nothing, `slow` only its greeting, `refusing` an error of its own, and `down` resets the connection. */
export type ServerState = 'answering' | 'silent' | 'slow' | 'refusing' | 'down';

/** A pool and a server in memory, under a real watch. */
export class ModelPool implements WatchedPool<Connection> {
  readonly log = new Log();
  readonly report = Object.assign(new SilenceReport(), { logger: this.log });
  readonly ticks = new ManualTicks(this.report);
  readonly all: Connection[] = [];
  /** When each question began. */
  readonly questions: number[] = [];
  /** The `seconds` of each `verdictOn()`. */
  readonly windows: number[] = [];
  openQuestions = 0;
  server: ServerState = 'answering';
  isEnding = false;
  /** Runs before the server ends a session. */
  onEnd: (connection: Connection) => void | Promise<void> = () => {};

  /** Adds a connection whose statement is lost, unless `given` says otherwise. */
  add(holder: Holder, given: Partial<Connection> = {}): Connection {
    const connection: Connection = {
      ...{ awaits: 'answer', holder, read: 1, sent: 1, isOpaque: false, verdict: 'not_working' },
      ...given,
    };
    this.all.push(connection);
    this.watch.checkoutBegan();
    this.watch.checkoutEnded();

    return connection;
  }

  addIdle(): Connection {
    return this.add('application', { awaits: null });
  }

  /** @returns a function that ends the stop */
  beginStop(): () => Promise<void> {
    let end = () => {};
    const stopped = this.report.whileStopping(new Promise<void>(resolve => (end = resolve)));

    return () => (end(), stopped);
  }

  async pass(seconds: number, eachSecond = () => {}): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      eachSecond();
      await this.ticks.tick();
    }
  }

  get logged(): string[] {
    return this.log.entries.map(({ event, reason }) => `${String(event)} ${String(reason)}`);
  }

  get hasProblem(): boolean {
    return this.report.current.length > 0;
  }

  isClosing(): boolean {
    return this.isEnding;
  }

  connections(): Connection[] {
    return this.all;
  }

  stateOf({
    awaits,
    holder,
    read,
    sent,
    isOpaque,
    isGivenUp = false,
    bytes = 0,
    closedAt,
  }: Connection): ConnectionState | null {
    return closedAt === undefined
      ? { awaits, holder, read, sent, isOpaque, isGivenUp, unansweredBytes: () => bytes }
      : null;
  }

  close(connection: Connection, error: Error): void {
    Object.assign(connection, { closedAt: this.ticks.now, error });
  }

  dropIfIdle(connection: Connection): void {
    if (connection.awaits === null && connection.holder === 'application') connection.closedAt = this.ticks.now;
  }

  readonly ask = (ended: AbortSignal): Question<Connection> => {
    const { server } = this;
    const sessions = {
      verdictOn: ({ verdict }: Connection, seconds: number) => (this.windows.push(seconds), verdict),
      end: async (connection: Connection) => {
        await this.onEnd(connection);
        connection.sessionEndedAt = connection.closedAt === undefined ? this.ticks.now : NaN;
        return true;
      },
    };
    const error = Object.assign(new Error(server), { code: server === 'down' ? 'ECONNREFUSED' : '53300' });
    const never = new Promise<never>(() => {});
    this.questions.push(this.ticks.now);
    this.openQuestions++;
    ended.addEventListener('abort', () => this.openQuestions--);

    return {
      sessions:
        server === 'answering' ? Promise.resolve(sessions) : /silent|slow/.test(server) ? never : Promise.reject(error),
      isUnanswered: () => server === 'silent' || server === 'down',
      isRefusal: given => given === error && server === 'refusing',
    };
  };

  /** Last, because its constructor reads `ask`. */
  readonly watch = new SilenceWatch(this, this.report);
}
