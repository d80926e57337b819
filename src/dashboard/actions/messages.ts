import { BadRequestError } from '../refusals.ts';
import { good, warn, type Action } from './action.ts';

const unchanged = warn('The message is no longer in a state that allows this action. Nothing was changed.');

export const resendMessage = onOutgoing('resend', 'The message will be resent.');
export const discardMessage = onOutgoing(
  'discard',
  'The message was discarded. Later messages with the same key are unblocked.',
);

export const replayMessage: Action = {
  answers: {
    resent: good('The message will be resent and handled again.'),
    waits_for_delivery: good(
      'The message will be handled on its next delivery. Redeliver it from your broker, for example from the dead-letter queue.',
    ),
    not_dead_lettered: unchanged,
    not_found: warn('The message no longer exists.'),
  },
  run: async ({ reach, access }, form) => {
    const consumer = fieldOf(form, 'consumer');
    const answer = await reach.everywhere().inbox.replay(fieldOf(form, 'id'), consumer, { actor: access.actor });

    return { to: { page: 'messages', view: 'received' }, answer: `replay-message.${answer}` };
  },
};

function onOutgoing(change: 'resend' | 'discard', done: string): Action {
  return {
    answers: { done: good(done), unchanged },
    run: async ({ reach, access, query }, form) => {
      const { outbox } = reach.everywhere();
      const { affected } = await outbox[change]({ ids: [fieldOf(form, 'id')] }, { limit: 1, actor: access.actor });

      return {
        to: { page: 'messages', view: query.get('view') },
        answer: `${change}-message.${affected === 1 ? 'done' : 'unchanged'}`,
      };
    },
  };
}

function fieldOf(form: URLSearchParams, name: string): string {
  const value = form.get(name);
  if (value === null) {
    throw new BadRequestError(`Missing form field "${name}".`);
  }

  return value;
}
