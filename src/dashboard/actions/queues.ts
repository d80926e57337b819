import type { QueueControl } from '../../index.ts';
import { BadRequestError, invalidValue } from '../refusals.ts';
import type { ActionName } from '../rules.ts';
import { good, warn, type Action } from './action.ts';

export const pauseQueue: Action = {
  answers: {
    done: good('The queue is paused. Running jobs continue, but no new ones are claimed.'),
    empty: warn('The queue is paused. It has no jobs, so check the spelling of its name.'),
  },
  run: async ({ reach, access, query }, form) => {
    const typed = form.get('typed')?.trim();
    const { awaiting, queued, running } = await reach
      .everywhere()
      .queues.pause(typed ?? queueIn(form), { actor: access.actor });
    const isEmpty = awaiting + queued + running === 0;

    return {
      to: { page: 'queues', from: query.get('from') },
      answer: typed !== undefined && isEmpty ? 'pause-queue.empty' : 'pause-queue.done',
    };
  },
};

export const resumeQueue = onQueue('resume-queue', 'The queue was resumed.', (queues, name, how) =>
  queues.resume(name, how),
);

export const limitQueue = onQueue('limit-queue', 'The concurrency limit was updated.', (queues, name, how, form) => {
  const cap = form.get('cap')?.trim() ?? '';
  if (cap !== '' && !(Number.isInteger(Number(cap)) && Number(cap) >= 1)) {
    throw invalidValue(
      'concurrency limit',
      cap,
      'Use a positive integer, or leave it empty for no limit. To run no jobs, pause the queue.',
    );
  }

  return queues.limit(name, cap === '' ? null : Number(cap), how);
});

type Change = (
  queues: QueueControl,
  name: string,
  how: { readonly actor: string },
  form: URLSearchParams,
) => Promise<unknown>;

function onQueue(name: ActionName, done: string, change: Change): Action {
  return {
    answers: { done: good(done) },
    run: async ({ reach, access, query }, form) => {
      await change(reach.everywhere().queues, queueIn(form), { actor: access.actor }, form);

      return { to: { page: 'queues', from: query.get('from') }, answer: `${name}.done` };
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
