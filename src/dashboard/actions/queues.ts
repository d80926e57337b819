import { BadRequestError, invalidValue } from '../http/http-errors.ts';
import { hasChanged, pauseState, successNotice, warningNotice, type Action, type ActionResult } from './action.ts';

export const pauseQueue: Action = {
  state: pauseState,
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

export const resumeQueue: Action = {
  state: pauseState,
  notices: { done: successNotice('The queue was resumed.') },
  run: async ({ authorized, access, query }, form) => {
    await authorized.allScopes().queues.resume(queueIn(form), { actor: access.actor });
    return queueResult(query, form, 'resume-queue.done');
  },
};

export const limitQueue: Action = {
  state: { fields: ['seen'] },
  notices: {
    done: successNotice('The concurrency limit was updated.'),
    changed: warningNotice('Its limit has changed since you opened the page. Yours was not saved.'),
  },
  run: async ({ authorized, shown, access, query }, form) => {
    const [queue, limit] = [queueIn(form), form.get('cap')?.trim() ?? ''];
    if (limit !== '' && !(Number.isInteger(Number(limit)) && Number(limit) >= 1)) {
      throw invalidValue(
        'concurrency limit',
        limit,
        'Use a positive integer, or leave it empty for no limit. To run no jobs, pause the queue.',
        'cap',
      );
    }
    const current = async () => String((await shown.queues()).find(({ name }) => name === queue)?.maxRunning ?? '');
    if (await hasChanged(form, current)) {
      return queueResult(query, form, 'limit-queue.changed');
    }

    await authorized.allScopes().queues.limit(queue, limit === '' ? null : Number(limit), { actor: access.actor });
    return queueResult(query, form, 'limit-queue.done');
  },
};

function queueResult(query: URLSearchParams, form: URLSearchParams, code: string): ActionResult {
  return { to: { page: 'queues', from: query.get('from') }, code, target: `Queue ${queueIn(form)}` };
}

function queueIn(form: URLSearchParams): string {
  const queue = form.get('queue');
  if (queue === null) {
    throw new BadRequestError('Missing form field "queue".');
  }

  return queue;
}
