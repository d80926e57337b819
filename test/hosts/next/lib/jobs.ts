import { jobs, orm } from './orm';
import { handleReceipt, sendReceipt } from './receipts';

export { jobs, orm };

const shared = globalThis as { stopExecutor?: () => Promise<void> };

export async function startExecutor() {
  const executor = jobs.executor({
    handlers: [jobs.handler(sendReceipt, handleReceipt)],
    concurrency: 4,
    drainTimeout: '20s',
  });
  const removeListeners = jobs.stopOnSignals(['SIGTERM', 'SIGINT'], {
    deferListeners: true,
  });

  // After a hot reload, the previous executor finishes its running jobs.
  void shared.stopExecutor?.();
  shared.stopExecutor = () => executor.stop().then(removeListeners);
  await executor.start();
}

// `next dev` evaluates this module again after an edit, but doesn't call
// `register()` again.
if (process.env.NODE_ENV === 'development' && shared.stopExecutor) {
  await startExecutor();
}
