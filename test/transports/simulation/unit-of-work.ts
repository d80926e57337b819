import type { Statement } from '../../../src/adapter/sql/statement.ts';
import { systemClock } from '../../../src/core/basics/clock.ts';
import type { Logger } from '../../../src/core/basics/logger.ts';
import { ConnectionBudget } from '../../../src/core/loops/connection-budget.ts';
import { setNodeTimer, sleep } from '../../../src/core/loops/waiting.ts';
import type { HandlesMessages } from '../../../src/transports/message-handler.ts';
import { BatchConsumer } from '../../../src/unit-of-work/batch-consumer.ts';
import { brokerCall, inboxAccess, type BrokerCall } from '../../../src/unit-of-work/broker-call.ts';
import { MessageConsumer } from '../../../src/unit-of-work/message-consumer.ts';
import { resolveUnitOfWorkOptions } from '../../../src/unit-of-work/options.ts';
import type { ReceiptCompletion } from '../../../src/unit-of-work/receipt-completion.ts';
import type { UnitCall } from '../../../src/unit-of-work/unit-contexts.ts';
import type { Connections } from './database.ts';
import type { Setup } from './setup.ts';

/** The `unit` of a simulated callback. */
export interface Transaction {
  readonly signal: AbortSignal;
  readonly hasLocks?: boolean;
  /** Stands for the callback's writes. */
  onCommit?: () => void;
}

/** The fencing token of each transaction, by its signal. */
export const tokens = new WeakMap<AbortSignal, string>();

type Work = (transaction: Transaction) => Promise<void>;

/**
 * Assembles the library's inbox, leases, batches and dead letter store as `UnitOfWork` does. Only the callback's
 * transaction is a model, because one on SQLite would take the only connection, so that no two callbacks could overlap.
 * `transaction-model.test.ts` holds the model and `Jobs` to the same tests.
 */
export function unitOfWorkOn(
  connections: Connections,
  { poolSize, maxFailures }: Pick<Setup, 'poolSize' | 'maxFailures'>,
  logger: Logger,
): HandlesMessages<never>['unitOfWork'] {
  const options = resolveUnitOfWorkOptions({ maxFailures });
  const driver = { close() {}, reconnect() {} };
  const dependencies = {
    em: { getDriver: () => driver },
    dialect: { hasOneWriter: false },
    session: { withAcquireTimeout: () => connections, openCalls: {} },
    budget: new ConnectionBudget({ size: async () => poolSize, isInHandler: () => false }),
    connectionLimit: {},
    delay: sleep,
    setTimer: setNodeTimer,
    clock: systemClock,
    random: () => 0.5,
    logger,
  } as never;
  const transactions = {
    contexts: { capture: () => [] },
    refuseTransaction() {},
    open: (call: UnitCall, work: Work, signal: AbortSignal, completion: ReceiptCompletion) =>
      withinLimit(call.timeLimit, completion, transact(connections, call, work, signal, completion)),
  } as never;
  const single = new MessageConsumer<never>(dependencies, transactions, options);
  const process = single.process.bind(single);
  single.process = (receipt, call, onFailure) => {
    tokens.set(call.controller.signal, receipt.token);
    return process(receipt, call, onFailure);
  };
  const batches = new BatchConsumer<never>(dependencies, transactions, single, options);

  return {
    [inboxAccess]: single.access,
    consume: async (message: never, consumer: string, work: never, call: { [brokerCall]: BrokerCall }) =>
      single.consume(message, consumer, work, undefined, undefined, call[brokerCall]),
    consumeBatch: async (...args: Parameters<typeof batches.consume>) => batches.consume(...args),
  } as never;
}

async function transact(
  connections: Connections,
  { onBegin, timeLimit }: UnitCall,
  work: Work,
  signal: AbortSignal,
  completion: ReceiptCompletion,
) {
  const { tables } = connections;
  const locks: Array<() => void> = [];
  const unlock = () => locks.splice(0).forEach(end => end());
  // Only the insert of a lock's rows has an effect. Other connections never see them, so they don't reach the table.
  const writeLocks = async ({ sql, params }: Statement) => {
    await connections.atomically(async () => signal.throwIfAborted());
    for (const name of sql.includes('insert') ? params.filter(isLockName) : []) {
      locks.push(await connections.lock(name, signal));
    }
  };
  timeLimit?.controller.signal.addEventListener('abort', unlock);

  try {
    // The round trip of `BEGIN`.
    await connections.atomically(async () => signal.throwIfAborted());
    await onBegin?.({ tables, write: writeLocks } as never, () => false);
    signal.throwIfAborted();
    const transaction: Transaction = { signal, hasLocks: locks.length > 0 };
    await work(transaction);

    await connections.atomically(async write => {
      signal.throwIfAborted();
      await completion.write({ tables, write } as never);
      transaction.onCommit?.();
    });
    completion.isCommitted = true;
  } finally {
    unlock();
  }
}

function isLockName(value: unknown): boolean {
  return typeof value === 'string' && value.length === 64;
}

function withinLimit(limit: UnitCall['timeLimit'], completion: ReceiptCompletion, running: Promise<void>) {
  if (limit === undefined) return running;

  return new Promise<void>((resolve, reject) => {
    const cancelTimer = setNodeTimer(limit.ms, () => {
      if (completion.isWritten) return;

      const error = new Error('The batch took too long.');
      limit.controller.abort(error);
      reject(error);
    });
    running.finally(cancelTimer).then(resolve, reject);
  });
}
