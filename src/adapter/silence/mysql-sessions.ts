import { nextTurn } from '../../core/loops/waiting.ts';
import { rowsOf, threadSocketOf, type ThreadClient } from '../drivers/mysql2.ts';
import { timeoutError, type Question, type Sessions } from './watched-pool.ts';

/**
 * Identifies one run of one server: `uuid_short()` begins with the server's id and the time of its start. Reading a
 * variable instead would make a proxy pin the connection.
 */
const serverRun = 'cast(uuid_short() >> 24 as char)';
const identity = `connection_id() as id, ${serverRun} as server`;

/** The server of each connection. Each counts its thread ids from 1, so they mean nothing on another one. */
const servers = new WeakMap<ThreadClient, string | undefined>();
/** The connections that still wait for the answer about their server. */
const identifying = new WeakSet<ThreadClient>();

/** Asks a connection, once, which server it leads to. Call it before its holder sends a statement. */
export function identifyServer(client: ThreadClient): void {
  if (!servers.has(client)) {
    servers.set(client, undefined);
    identifying.add(client);
    void rowsOf(client, `select ${serverRun} as server`)
      .then(([row]) => servers.set(client, row?.server?.toString()))
      // The statement of the connection's holder follows, and reports a broken connection.
      .catch(() => {})
      .then(() => identifying.delete(client));
  }
}

/**
 * Reads the sessions of MySQL or MariaDB on a new connection, which stays open until `ended` is aborted.
 *
 * @param opener resolves with a function that begins a login
 */
export function askMysql(
  opener: () => Promise<() => ThreadClient>,
  ended: AbortSignal,
  about: readonly ThreadClient[],
): Question<ThreadClient> {
  let control: ThreadClient | undefined;

  const read = async () => {
    const open = await opener();
    const client = await logIn(() => (control = open()), ended);

    return sessionsOn(client, about);
  };

  return {
    sessions: read(),
    isUnanswered: () => control !== undefined && (threadSocketOf(control)?.bytesRead ?? 0) === 0,
    isRefusal,
  };
}

/**
 * Opens a connection for `kill query`, which stays open until `ended` is aborted.
 *
 * @param open begins a login
 * @returns a function that cancels the statement of `client`
 * @throws if the client's thread id could be that of another session there
 */
export async function prepareKillQuery(
  client: ThreadClient,
  open: () => ThreadClient,
  ended: AbortSignal,
): Promise<() => Promise<unknown>> {
  const control = await logIn(open, ended);
  const [own] = await rowsOf(control, `select ${identity}`);
  if (!knowsThreadOf(client, control, own!)) {
    throw new Error("A new connection leads to another server than the statement's, or a proxy makes up thread ids.");
  }

  return () => kill(control, 'query', client);
}

async function logIn(open: () => ThreadClient, ended: AbortSignal): Promise<ThreadClient> {
  ended.throwIfAborted();
  const control = open();
  // Without a listener, a broken connection would crash the process. The pending call rejects anyway.
  control.on('error', () => {});
  ended.addEventListener('abort', () => void disconnect(control));

  return new Promise((resolve, reject) =>
    control.connect((error: Error | null) => (error ? reject(error) : resolve(control))),
  );
}

/**
 * Whether the client's thread id names its session on the server of `control`.
 *
 * @param own the `identity` of `control`
 */
function knowsThreadOf(client: ThreadClient, control: ThreadClient, own: Record<string, unknown>): boolean {
  return Number(own.id) === control.threadId && servers.get(client) === String(own.server);
}

/** Without a `quit`, the server would log an aborted connection. `mariadb` sends it in a later tick. */
async function disconnect(control: ThreadClient): Promise<void> {
  const socket = threadSocketOf(control);
  control.end(() => {});
  await nextTurn();
  socket?.destroy(timeoutError('The question has ended.'));
}

/** Whether the server has sent it. The operating system's error numbers are negative, and `mariadb`'s begin at 45,000. */
export function isRefusal(error: unknown): boolean {
  const { errno = 0 } = Object(error) as { readonly errno?: number };
  return errno > 0 && errno < 45_000;
}

async function sessionsOn(control: ThreadClient, about: readonly ThreadClient[]): Promise<Sessions<ThreadClient>> {
  const [own] = await rowsOf(
    control,
    `select ${identity}, @@read_only or @@innodb_read_only as is_replica,
      version() like '%MariaDB%' as is_mariadb`,
  );
  // A thread that can't send its answer isn't working. MariaDB lists an idle one as `Killed` after a `kill query`.
  const threads = await rowsOf(
    control,
    `select id as id, user as login, time as seconds,
      command <> 'Sleep' and not (command = 'Killed' and info is null)
        and coalesce(state, '') not in ('Writing to net', 'Sending to client') as is_working
    from information_schema.processlist`,
  );
  const server = own!.server?.toString();
  const threadOf = ({ threadId }: ThreadClient) => threads.find(({ id }) => Number(id) === threadId);
  // A proxy that makes up thread ids may also send a statement to another server.
  const isDirect = Number(own!.id) === control.threadId && threadOf(control) !== undefined;
  const mayBeHere = (client: ThreadClient) => (servers.get(client) ?? server) === server;

  // A thread in a procedure, function or trigger belongs to the definer, so a user without `PROCESS` doesn't see it.
  const hidden = new Set<ThreadClient>();
  for (const client of isDirect ? about : []) {
    const mayBeHidden =
      client.threadId && threadOf(client) === undefined && mayBeHere(client) && !identifying.has(client);
    if (mayBeHidden && (await exists(control, client.threadId, Number(own!.is_mariadb) === 1))) hidden.add(client);
  }

  return {
    verdictOn(client, seconds) {
      const thread = threadOf(client);
      if (isDirect && Number(thread?.is_working) === 1) {
        if (mayBeHere(client)) return 'working';
        // 16 million calls of `uuid_short()` also change a server's identity.
        if (thread!.login === threadOf(control)!.login && Number(thread!.seconds) >= seconds) return 'unknown';
      }

      return isDirect && Number(own!.is_replica) === 0 && !hidden.has(client) ? 'not_working' : 'unknown';
    },

    async end(client) {
      const isOurs = knowsThreadOf(client, control, own!) && threadOf(client)?.login === threadOf(control)!.login;
      return isOurs && kill(control, 'connection', client);
    },
  };
}

/** The statement has no effect, and looks for the thread before it checks privileges. */
function exists(control: ThreadClient, threadId: number, isMariadb: boolean): Promise<boolean> {
  return rowsOf(control, `${isMariadb ? 'show explain for' : 'explain for connection'} ${Number(threadId)}`).then(
    () => true,
    error => !isUnknownThread(error),
  );
}

async function kill(control: ThreadClient, what: 'query' | 'connection', { threadId }: ThreadClient): Promise<boolean> {
  try {
    await rowsOf(control, `kill ${what} ${Number(threadId)}`);
    return true;
  } catch (error) {
    if (isUnknownThread(error)) return false;
    throw error;
  }
}

function isUnknownThread(error: unknown): boolean {
  return (error as { readonly errno?: unknown }).errno === 1094;
}
