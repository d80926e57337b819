import type { SystemChanges } from '../../admin/operator/shown/changes.ts';
import { BadRequestError, invalidValue } from '../http/http-errors.ts';
import type { ActionName } from '../access/access.ts';
import { successNotice, warningNotice, type Action } from './action.ts';

export const pauseQueue: Action = {
  notices: {
    done: successNotice('The queue is paused. Running jobs continue, but no new ones are claimed.'),
    empty: warningNotice('The queue is paused. It has no jobs, so check the spelling of its name.'),
  },
  run: async ({ authorized, access, query }, form) => {
    const enteredName = form.get('typed')?.trim();
    if (enteredName === '') {
      throw invalidValue('queue name', '', 'Enter the name that your jobs use.', 'typed');
    }
    const queue = enteredName ?? queueIn(form);
    const { awaiting, queued, running } = await authorized.allScopes().queues.pause(queue, { actor: access.actor });
    const isEmpty = awaiting + queued + running === 0;

    return {
      to: { page: 'queues', from: query.get('from') },
      code: enteredName !== undefined && isEmpty ? 'pause-queue.empty' : 'pause-queue.done',
      target: `Queue ${queue}`,
    };
  },
};

export const resumeQueue = queueAction('resume-queue', 'The queue was resumed.', (queues, name, options) =>
  queues.resume(name, options),
);

export const limitQueue = queueAction(
  'limit-queue',
  'The concurrency limit was updated.',
  (queues, name, options, form) => {
    const limit = form.get('cap')?.trim() ?? '';
    if (limit !== '' && !(Number.isInteger(Number(limit)) && Number(limit) >= 1)) {
      throw invalidValue(
        'concurrency limit',
        limit,
        'Use a positive integer, or leave it empty for no limit. To run no jobs, pause the queue.',
        'cap',
      );
    }

    return queues.limit(name, limit === '' ? null : Number(limit), options);
  },
);

type Change = (
  queues: SystemChanges['queues'],
  name: string,
  options: { readonly actor: string },
  form: URLSearchParams,
) => Promise<unknown>;

function queueAction(name: ActionName, done: string, change: Change): Action {
  return {
    notices: { done: successNotice(done) },
    run: async ({ authorized, access, query }, form) => {
      await change(authorized.allScopes().queues, queueIn(form), { actor: access.actor }, form);

      return {
        to: { page: 'queues', from: query.get('from') },
        code: `${name}.done`,
        target: `Queue ${queueIn(form)}`,
      };
    },
  };
}

function queueIn(form: URLSearchParams): string {
  const queue = form.get('queue');
  if (queue === null) {
    throw new BadRequestError('Missing form field "queue".');
  }

  return queue;
}
