import { pgSocketOf, type PgClient, type PgClientClass, type PgResult, type PgSettings } from '../drivers/pg.ts';
import type { Question, Sessions, Verdict } from './watched-pool.ts';

interface PgServer {
  readonly Client: PgClientClass;
  readonly settings: () => Promise<PgSettings>;
  /** The least and the most seconds that can have passed since the client's session began. */
  readonly ageOf: (client: PgClient) => readonly [number, number];
}

/** A row of `pg_stat_activity`. All values are texts, because the application may have replaced the type parsers. */
interface Activity {
  readonly pid: string;
  readonly login: string | null;
  readonly verdict: Verdict;
  /** For how long its statement has run. Null if that is hidden. */
  readonly seconds: string | null;
  readonly is_own: 'true' | 'false';
  readonly is_standby: 'true' | 'false';
}

/** A backend that waits for its client isn't working, even in the middle of a statement or its answer. */
const verdict = `
  case
    when state is null or state = 'disabled' then 'unknown'
    when wait_event in ('ClientRead', 'ClientWrite') or (state like 'idle%' and wait_event is null) then 'not_working'
    else 'working'
  end`;

/** Reads PostgreSQL's sessions on a new connection, which stays open until `ended` is aborted. */
export function askPostgresql(server: PgServer, ended: AbortSignal): Question<PgClient> {
  let control: PgClient | undefined;

  const read = async () => {
    const settings = await server.settings();
    ended.throwIfAborted();
    const client = new server.Client({ ...settings, password: settings.password, connectionTimeoutMillis: 0 });
    control = client;
    // Without a listener, a broken connection would crash the process. The pending call rejects anyway.
    client.on('error', () => {});
    ended.addEventListener('abort', () => {
      client.end().catch(() => {});
      pgSocketOf(client)?.destroy();
    });
    await client.connect();

    return sessionsOf(server, client, await activityOn(client));
  };

  return {
    sessions: read(),
    isUnanswered: () => control !== undefined && pgSocketOf(control)?.bytesRead === 0,
    isRefusal: error => (Object(error) as { readonly severity?: unknown }).severity !== undefined,
  };
}

async function activityOn(control: PgClient): Promise<Activity[]> {
  const rows = await asLogin(
    control,
    `
    select pid::text, usename::text as login, ${verdict} as verdict, ${secondsSince('query_start')}::text as seconds,
      (pid = pg_backend_pid())::text as is_own, pg_is_in_recovery()::text as is_standby
    from pg_stat_activity
    where datname = current_database()
  `,
  );

  return rows as unknown as Activity[];
}

function sessionsOf(server: PgServer, control: PgClient, all: readonly Activity[]): Sessions<PgClient> {
  const own = all.find(row => row.is_own === 'true');
  // A pooler makes up the process ids that it reports at a login.
  const isDirect = Number(own?.pid) === control.processID;
  // A proxy may translate the user's name, and the application may rotate it.
  const ofLogin = ({ user }: PgClient) => all.filter(row => row !== own && [own?.login, user].includes(row.login));
  const sessionOf = (client: PgClient) => ofLogin(client).find(({ pid }) => Number(pid) === client.processID);

  return {
    verdictOn(client, seconds) {
      const found = isDirect ? (sessionOf(client)?.verdict ?? 'not_working') : behindPooler(ofLogin(client), seconds);
      // The statement may be running on the primary, or on another standby.
      return found === 'not_working' && own?.is_standby !== 'false' ? 'unknown' : found;
    },

    async end(client, options) {
      if (!isDirect || sessionOf(client) === undefined) {
        return false;
      }

      // After a failover, the id may be that of another session, but hardly of one with the age of this connection.
      const [youngest, oldest] = server.ageOf(client);
      const rows = await asLogin(
        control,
        `
        select pg_terminate_backend(pid) from pg_stat_activity
        where pid = ${Number(client.processID)} and ${options?.evenIfWorking ? 'true' : `${verdict} = 'not_working'`}
          and ${secondsSince('backend_start')} between ${youngest} and ${oldest}
      `,
      );
      return rows.length > 0;
    },
  };
}

/**
 * A pooler serves in order, so a statement that it had queued has begun by the time of a question's answer. If it is
 * still running at the next question, it is at least that old.
 */
function behindPooler(sessions: readonly Activity[], seconds: number): Verdict {
  const mayBeOurs = (row: Activity) => row.verdict !== 'not_working' && Number(row.seconds ?? seconds) >= seconds;
  return sessions.some(mayBeOurs) ? 'unknown' : 'not_working';
}

/** A login whose default role is another one could neither see nor end its own sessions. */
async function asLogin(control: PgClient, sql: string): Promise<PgResult['rows']> {
  const [, result] = (await control.query(`set local role none; ${sql}`)) as unknown as PgResult[];
  return result!.rows;
}

function secondsSince(column: string): string {
  return `extract(epoch from clock_timestamp() - ${column})::float8`;
}
