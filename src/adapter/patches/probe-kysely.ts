import type { RawConnection } from './native-client.ts';

/**
 * What the transactions of a Kysely version need:
 *
 * - `fixed`: an ending transaction and its savepoints refuse statements, and a failed rollback releases the connection
 *   (0.29.7 and later; MikroORM 7.2.5 has 0.29.6, and 7.2.16 has 0.29.10).
 * - `unfixed`: they need the patches for that.
 * - `unknown`: they lack a method that the patches replace.
 */
export type KyselyStatus = 'fixed' | 'unfixed' | 'unknown';

type Command<T> = { execute(): Promise<T> };
type KyselyClass = new (config: { readonly dialect: object }) => { startTransaction(): Command<Transaction> };

interface Transaction {
  getExecutor(): Pick<RawConnection, 'executeQuery'>;
  savepoint(name: string): Command<Transaction>;
  rollback(): Command<void>;
}

/** The executor's methods that send statements without its `executeQuery`, or return another executor. */
export const derivingMethods = ['stream', 'withPlugin', 'withPlugins', 'withPluginAtFront', 'withoutPlugins'] as const;
const executorMethods = ['executeQuery', 'provideConnection', 'withConnectionProvider', ...derivingMethods];
const transactionMethods = ['commit', 'releaseSavepoint', 'rollbackToSavepoint'];

const statuses = new WeakMap<object, Promise<KyselyStatus>>();

/**
 * Tests Kysely's behaviour once, on a driver without a database. MikroORM's version wouldn't tell, because an
 * application can override the version of Kysely, or supply an instance of another copy.
 *
 * @param kysely an instance or a transaction
 */
export function kyselyStatusOf(kysely: object): Promise<KyselyStatus> {
  let status = statuses.get(kysely.constructor);
  if (status === undefined) {
    status = probe(kysely).catch(() => 'unknown');
    statuses.set(kysely.constructor, status);
  }

  return status;
}

async function probe(kysely: object): Promise<KyselyStatus> {
  const calls: string[] = [];
  const transaction = await new (baseClassOf(kysely))({ dialect: recordingDialect(calls) })
    .startTransaction()
    .execute();
  const savepoint = await transaction.savepoint('probe').execute();
  if (!hasMethods(transaction, transactionMethods) || !hasMethods(transaction.getExecutor(), executorMethods)) {
    return 'unknown';
  }

  const send = async (on: Transaction) => on.getExecutor().executeQuery({ sql: '', parameters: [] });
  await Promise.allSettled([transaction.rollback().execute(), send(transaction), send(savepoint)]);
  // Kysely releases the connection in the background, within a few microtasks. A timer could be faked by tests.
  for (let tick = 0; tick < 20; tick++) await Promise.resolve();

  return calls.join() === 'release' ? 'fixed' : 'unfixed';
}

/** The class `Kysely` itself. Transactions and the application's subclasses have other constructors. */
function baseClassOf(kysely: object): KyselyClass {
  const parent = Object.getPrototypeOf(kysely) as object;
  return 'startTransaction' in parent ? baseClassOf(parent) : (kysely.constructor as KyselyClass);
}

function recordingDialect(calls: string[]): object {
  const succeed = async () => {};
  const driver = {
    init: succeed,
    acquireConnection: async () => ({ executeQuery: async () => (calls.push('statement'), { rows: [] }) }),
    beginTransaction: succeed,
    savepoint: succeed,
    rollbackTransaction: () => Promise.reject(new Error('The rollback has failed.')),
    releaseConnection: async () => void calls.push('release'),
  };

  return { createDriver: () => driver, createQueryCompiler: () => ({}), createAdapter: () => ({}) };
}

export function hasMethods(target: unknown, names: readonly string[]): boolean {
  return names.every(name => typeof (target as Record<string, unknown> | undefined)?.[name] === 'function');
}
