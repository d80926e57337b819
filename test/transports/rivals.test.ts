import { expect, test } from '@jest/globals';
import { defineMessage, messageHandler, routeMessages } from '../../src/index.ts';
import { register, type Subscriber } from '../../src/transports/rivals.ts';

const handlerOf = (name: string, version = '1') =>
  messageHandler(defineMessage()({ name, version, key: null }), () => {});
const plain = () => async () => {};
const at = (address: string, server = 'a') => ({ source: { server: [server], addresses: [address] } });
const named = { isConsumerExplicit: true };
const shared = plain();
const other = at('audit/worker');

type Given = Partial<Subscriber>;

function start(jobs: object, given: Given, stopping = new AbortController()): void {
  const defaults = { consumer: 'worker', isConsumerExplicit: false, handle: plain(), ...at('orders/worker') };
  register({ ...defaults, ...given }, jobs, stopping.signal);
}

test.each<[string, Given, Given, string]>([
  ['two handlers on one queue', {}, {}, 'handle'],
  ['two named handlers on one queue', named, { ...named, consumer: 'audit' }, 'handle'],
  ['two definitions on one queue', { handle: handlerOf('paid') }, { handle: handlerOf('sent') }, 'handle'],
  [
    'a pattern that matches a consumed topic',
    {},
    { source: { server: ['a'], addresses: [], matches: () => true } },
    'handle',
  ],
  ['a name for equally named queues of two servers', named, { ...named, ...at('orders/worker', 'b') }, 'consumer'],
  ['a default name for two callbacks', {}, other, 'consumer'],
  ['a default name for a callback and a definition', {}, { ...other, handle: handlerOf('paid') }, 'consumer'],
  [
    'a default name for one definition',
    { handle: handlerOf('paid') },
    { ...other, handle: routeMessages([handlerOf('sent'), handlerOf('paid')]) },
    'consumer',
  ],
  [
    'a default name for a definition and an `otherwise`',
    { handle: handlerOf('paid') },
    { ...other, handle: routeMessages([handlerOf('sent')], { otherwise: () => {} }) },
    'consumer',
  ],
])('a process refuses %s, until the first has stopped', (_, first, second, option) => {
  const [jobs, stopping] = [{}, new AbortController()];
  start(jobs, first, stopping);

  expect(() => start(jobs, second)).toThrow(expect.objectContaining({ code: 'INVALID_OPTION', option }));
  expect(() => start({}, second)).not.toThrow();
  stopping.abort();
  expect(() => start(jobs, second)).not.toThrow();
});

test.each<[string, Given, Given]>([
  ['one handler twice on a queue', { handle: shared }, { handle: shared }],
  ['one handler on two servers', { handle: shared }, { handle: shared, ...at('orders/worker', 'b') }],
  ['two names on two servers', {}, { ...named, consumer: 'audit', ...at('orders/worker', 'b') }],
  ['a name that the first has set', named, other],
  ['a name that the second has set', {}, { ...named, ...other }],
  ['a default name for two versions', { handle: handlerOf('paid') }, { ...other, handle: handlerOf('paid', '2') }],
  [
    'a default name for different definitions',
    { handle: handlerOf('paid') },
    { ...other, handle: routeMessages([handlerOf('sent')]) },
  ],
])('a process accepts %s', (_, first, second) => {
  const jobs = {};
  start(jobs, first);

  expect(() => start(jobs, second)).not.toThrow();
});
