// How an operator reaches each action. Every case has the rows `row-b` to `row-d`, and most act on `row-c`.
import { add } from './rows.mjs';

const click = locate => ({ click: locate });
const button = (name, within = page => page) => click(page => within(page).getByRole('button', { name }));
const dropdown = (hasText, within = page => page) => click(page => within(page).locator('summary', { hasText }));
const type = (label, text, within = page => page) => ({ type: page => within(page).getByLabel(label).fill(text) });
const row = page => page.getByRole('row').filter({ has: page.getByText('row-c', { exact: true }) });
const tick = click(page => row(page).getByRole('checkbox'));
/** A button that leads to a preview. */
const preview = name => ({ ...button(name), leadsTo: page => page.locator('[name=confirmed]') });

const onJob = (rows, ...steps) => ({ rows, query: 'page=job&scope=&id=row-c', steps });
const inList = (query, rows, ...steps) => ({ rows, query, steps });
const onAll = { changes: ['row-b', 'row-c', 'row-d'], notice: /\b3\b/ };
const onSelected = { notice: /\b1 (job|message|dead letter) / };
const deadLetters = 'page=messages&view=received';

/**
 * By action, one or more cases. `changes` are the ids whose rows change, with `copy` for a new job's random id.
 * `notice` matches the result.
 */
export const cases = {
  retry: {
    'a job': onJob(add.failedJob, dropdown('Retry…'), button('Retry')),
    'an interrupted job': onJob(add.interruptedJob, button('No, retry')),
    'with a step to redo': onJob(add.failedWorkflow, dropdown('Retry…'), click(page => page.getByLabel('pack')), button('Retry')),
  },
  'run-now': onJob(add.scheduledJob, button('Run now')),
  'run-again': { ...onJob(add.succeededJob, dropdown('Run again'), button('Run again')), changes: ['copy'] },
  cancel: onJob(add.waitingJob, dropdown('Cancel…'), type('Reason', 'a mistake'), button('Cancel job')),
  'cancel-workflow': { ...onJob(add.workflowWithMember, dropdown('Cancel workflow'), button('Cancel workflow')), changes: ['row-c-label'] },
  signal: onJob(add.waitingWorkflow, dropdown('Send signal'), type('Value', 'true'), button('Send signal')),
  'mark-succeeded': {
    'a failed job': onJob(add.failedJob, dropdown('Mark as succeeded'), button('Mark as succeeded')),
    'an interrupted job': onJob(add.interruptedJob, button('Yes, mark as succeeded')),
  },
  purge: onJob(add.failedJob, dropdown('Delete…'), button('Delete job')),
  repair: inList('page=edit&scope=&id=row-c', add.failedJob, type('Priority', '5'), button('Save and retry')),

  'bulk-retry': {
    all: { ...inList('page=bulk&do=bulk-retry&view=failed', add.failedJob, button('Retry 3 jobs')), ...onAll },
    selected: { ...inList('page=jobs&view=failed', add.failedJob, tick, preview('Retry selected'), button('Retry 1 job')), ...onSelected },
  },
  'bulk-cancel': {
    all: { ...inList('page=bulk&do=bulk-cancel&view=waiting', add.waitingJob, button('Cancel 3 jobs')), ...onAll },
    selected: { ...inList('page=jobs&view=waiting', add.waitingJob, tick, preview('Cancel selected'), button('Cancel 1 job')), ...onSelected },
  },
  'bulk-purge': {
    all: { ...inList('page=bulk&do=bulk-purge&view=failed', add.failedJob, type('To confirm', '3'), button('Delete 3 jobs')), ...onAll },
    selected: { ...inList('page=jobs&view=failed', add.failedJob, tick, preview('Delete selected'), type('To confirm', '1'), button('Delete 1 job')), ...onSelected },
  },

  'pause-queue': inList('page=queues', add.queue, button('Pause', row)),
  'resume-queue': inList('page=queues', add.pausedQueue, button('Resume', row)),
  'limit-queue': inList('page=queues', add.queue, dropdown('Set limit', row), type('Concurrency limit', '7', row), button('Save limit', row)),
  'pause-key': inList('page=limits', add.key, button('Pause', row)),
  'resume-key': inList('page=limits', add.pausedKey, button('Resume', row)),
  'limit-key': inList('page=limits', add.key, dropdown('Set limits', row), type('Rate limit', '40/1m', row), button('Save limits', row)),
  'clear-key': inList('page=limits', add.key, dropdown('Set limits', row), button('Remove override', row)),

  'resend-message': inList('page=messages&view=stopped', add.refusedMessage, button('Resend', row)),
  'discard-message': inList('page=messages&view=stopped', add.refusedMessage, dropdown('Discard', row), button('Discard message', row)),
  'replay-message': inList(deadLetters, add.deadLetter, button('Replay', row)),
  'discard-dead-letter': inList(deadLetters, add.deadLetter, dropdown('Discard', row), button('Discard dead letter', row)),
  'replay-all-dead-letters': { ...inList('page=bulk-messages&do=replay-all-dead-letters', add.deadLetter, button('Replay 3')), ...onAll },
  'discard-all-dead-letters': { ...inList('page=bulk-messages&do=discard-all-dead-letters', add.deadLetter, type('To confirm', '3'), button('Discard 3')), ...onAll },
  'replay-selected-dead-letters': { ...inList(deadLetters, add.deadLetter, tick, preview('Replay selected'), button('Replay 1')), ...onSelected },
  'discard-selected-dead-letters': { ...inList(deadLetters, add.deadLetter, tick, preview('Discard selected'), type('To confirm', '1'), button('Discard 1')), ...onSelected },

  'run-recurring': { ...inList('page=recurring', add.schedule, button('Run now', row)), changes: ['copy'] },
  'pause-recurring': inList('page=recurring', add.schedule, button('Pause', row)),
  'resume-recurring': inList('page=recurring', add.pausedSchedule, button('Resume', row)),
}; // prettier-ignore
