import type { RawConnection } from '../drivers/kysely.ts';
import type { PgCallback, PgProtocol, PgQuery, PgQueryClass, PgResult } from '../drivers/pg.ts';
import type { Value } from '../sql/statement.ts';
import { sendQuery, toText } from './raw-queries.ts';

/** Statements that precede one `Sync`, so that PostgreSQL skips the rest after an error. Only `main` returns rows. */
export interface RoundTrip {
  readonly before: readonly string[];
  /** Whether the server reports the first statement at once, which shows that the connection was alive. */
  readonly confirmsFirst: boolean;
  readonly main: {
    readonly text: string;
    readonly values?: readonly Value[];
    /** If `pg` has prepared it under this name on the connection, `reader` parses its rows. */
    readonly name?: string;
    readonly reader?: PgResult;
  };
  readonly after: readonly string[];
}

export interface Reply {
  /** False if nothing has reached the connection. */
  isSent: boolean;
  /** How many statements the server has reported as complete. It usually keeps these reports for its last answer. */
  completed: number;
  /** Set once `main` is complete. */
  result: PgResult | undefined;
  error: Error | null;
}

type RoundTripQuery = new (trip: RoundTrip, reply: Reply, callback: PgCallback) => PgQuery;

const classes = new WeakMap<PgQueryClass, RoundTripQuery>();

/** Never rejects. */
export function sendRoundTrip(connection: RawConnection, Query: PgQueryClass, trip: RoundTrip): Promise<Reply> {
  return new Promise(resolve => {
    const reply: Reply = { isSent: false, completed: 0, result: undefined, error: null };
    const end = (error: Error | null) => resolve({ ...reply, error });

    sendQuery(connection, new (classes.getOrInsertComputed(Query, classOf))(trip, reply, end), end);
  });
}

/** Whether an agent has passed a plain copy of the query on, as OpenTelemetry's does to add a comment. */
export function wasCopied({ isSent, error }: Reply): boolean {
  return !isSent && error?.message === 'Query values must be an array';
}

/** A custom query, as pg-cursor has one. It extends `Query`, so that tracing applies to it. */
function classOf(Query: PgQueryClass): RoundTripQuery {
  return class extends Query {
    // No private fields, because a tracing agent may send a clone.
    readonly trip: RoundTrip;
    readonly reply: Reply;
    isPrepared = false;

    constructor(trip: RoundTrip, reply: Reply, callback: PgCallback) {
      // The text is for traces. The invalid values make `pg` refuse a plain copy, which would run that text instead.
      // Unlike `join()`, concatenation copies nothing until an agent reads the text.
      const text = [...trip.before, trip.main.text, ...trip.after].reduce((all, next) => `${all};\n${next}`);
      super(text, 'none' as never, callback);
      this.trip = trip;
      this.reply = reply;
    }

    override submit(protocol: PgProtocol): null {
      const { before, confirmsFirst, main, after } = this.trip;
      this.isPrepared = main.name !== undefined && protocol.parsedStatements?.[main.name] !== undefined;
      const run = (text: string) => {
        protocol.parse({ text });
        protocol.bind();
        protocol.execute();
      };

      this.reply.isSent = true;
      protocol.stream.cork?.();
      before.forEach((text, index) => {
        run(text);
        if (confirmsFirst && index === 0) protocol.flush();
      });
      if (!this.isPrepared) protocol.parse({ text: main.text });
      protocol.bind({ statement: this.isPrepared ? main.name! : '', values: main.values?.map(toText) ?? [] });
      if (!this.isPrepared) protocol.describe({ type: 'P' });
      protocol.execute();
      after.forEach(run);
      protocol.sync();
      protocol.stream.uncork?.();

      return null;
    }

    override handleDataRow(message: Parameters<PgQuery['handleDataRow']>[0]): void {
      if (this.reply.completed !== this.trip.before.length) return;
      if (!this.isPrepared) return super.handleDataRow(message);

      try {
        this._result.rows.push(this.trip.main.reader!.parseRow!(message.fields));
      } catch (error) {
        // The application may have its own type parsers.
        this._canceledDueToError = error as Error;
      }
    }

    override handleCommandComplete(message: { readonly text: string }, protocol: PgProtocol): void {
      if (this.reply.completed++ !== this.trip.before.length) return;

      super.handleCommandComplete(message, protocol);
      this.reply.result = this._result;
    }
  };
}
