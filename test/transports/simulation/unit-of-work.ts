import { systemClock } from '../../../src/core/basics/clock.ts';
import type { Logger } from '../../../src/core/basics/logger.ts';
import { ConnectionBudget } from '../../../src/core/loops/connection-budget.ts';
import { setNodeTimer, sleep } from '../../../src/core/loops/waiting.ts';
import type { Message } from '../../../src/core/messages/message.ts';
import type { HandlesMessages } from '../../../src/transports/message-handler.ts';
import { BatchConsumer } from '../../../src/unit-of-work/batch-consumer.ts';
import { brokerCall, inboxAccess, originalConsume, type BrokerCall } from '../../../src/unit-of-work/broker-call.ts';
import { MessageConsumer } from '../../../src/unit-of-work/message-consumer.ts';
import { resolveUnitOfWorkOptions } from '../../../src/unit-of-work/options.ts';
import type { ReceiptCompletion } from '../../../src/unit-of-work/receipt-completion.ts';
import type { UnitCall } from '../../../src/unit-of-work/unit-contexts.ts';
import type { Consumed } from '../../../src/unit-of-work/unit.ts';
import type { Connections } from './database.ts';
import type { Setup } from './setup.ts';

/** The `unit` of a simulated callback. */
export interface Transaction {
  readonly signal: AbortSignal;
  /** Stands for the callback's writes. */
  onCommit?: () => void;
}

export const maxDocumentBytes = 4096;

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
  observe: (message: Message, trying: Promise<Consumed>) => Promise<Consumed> = (_, trying) => trying,
): HandlesMessages<never>['unitOfWork'] {
  const options = resolveUnitOfWorkOptions({ maxFailures });
  const driver = { close() {}, reconnect() {} };
  const dependencies = {
    em: { getDriver: () => driver },
    dialect: { hasOneWriter: false, maxDocumentBytes },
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
      withinLimit(call.timeLimit, completion, transact(connections, work, signal, completion)),
  } as never;
  const single = new MessageConsumer<never>(dependencies, transactions, options);
  const process = single.process.bind(single);
  single.process = (receipt, call, onFailure) => {
    tokens.set(call.controller.signal, receipt.token);
    return process(receipt, call, onFailure);
  };
  const batches = new BatchConsumer<never>(dependencies, transactions, single, options);
  const consume = (message: Message, consumer: string, work: never, call: { [brokerCall]: BrokerCall }) =>
    observe(
      message,
      Promise.try(() => single.consume(message, consumer, work, undefined, undefined, call[brokerCall])),
    );

  return {
    [inboxAccess]: single.access,
    [originalConsume]: consume,
    consume,
    consumeBatch: async (...args: Parameters<typeof batches.consume>) => batches.consume(...args),
  } as never;
}

async function transact(connections: Connections, work: Work, signal: AbortSignal, completion: ReceiptCompletion) {
  // The round trip of `BEGIN`.
  await connections.atomically(async () => signal.throwIfAborted());
  signal.throwIfAborted();
  const transaction: Transaction = { signal };
  await work(transaction);

  await connections.atomically(async write => {
    signal.throwIfAborted();
    await completion.write({ tables: connections.tables, write } as never);
    transaction.onCommit?.();
  });
  completion.isCommitted = true;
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
