import type { ActionName } from '../access/access.ts';
import type { Action } from './action.ts';
import { bulkCancel, bulkPurge, bulkRetry } from './bulk.ts';
import {
  discardAllDeadLetters,
  discardSelectedDeadLetters,
  replayAllDeadLetters,
  replaySelectedDeadLetters,
} from './bulk-messages.ts';
import { clearKey, limitKey, pauseKey, resumeKey } from './limits.ts';
import { discardDeadLetter, discardMessage, replayMessage, resendMessage } from './messages.ts';
import { limitQueue, pauseQueue, resumeQueue } from './queues.ts';
import { pauseRecurring, resumeRecurring, runRecurring } from './recurring.ts';
import { repair } from './repair.ts';
import { cancel, markSucceeded, purge, retry, runNow } from './job.ts';
import { runAgain } from './run-again.ts';
import { cancelWorkflow, signal } from './workflow.ts';

export const actions: Readonly<Record<ActionName, Action>> = {
  retry,
  'run-now': runNow,
  'run-again': runAgain,
  cancel,
  'cancel-workflow': cancelWorkflow,
  signal,
  'mark-succeeded': markSucceeded,
  purge,
  repair,
  'bulk-retry': bulkRetry,
  'bulk-cancel': bulkCancel,
  'bulk-purge': bulkPurge,
  'pause-queue': pauseQueue,
  'resume-queue': resumeQueue,
  'limit-queue': limitQueue,
  'pause-key': pauseKey,
  'resume-key': resumeKey,
  'limit-key': limitKey,
  'clear-key': clearKey,
  'resend-message': resendMessage,
  'discard-message': discardMessage,
  'replay-message': replayMessage,
  'discard-dead-letter': discardDeadLetter,
  'replay-all-dead-letters': replayAllDeadLetters,
  'discard-all-dead-letters': discardAllDeadLetters,
  'replay-selected-dead-letters': replaySelectedDeadLetters,
  'discard-selected-dead-letters': discardSelectedDeadLetters,
  'run-recurring': runRecurring,
  'pause-recurring': pauseRecurring,
  'resume-recurring': resumeRecurring,
};
