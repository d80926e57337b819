import { randomUUID } from 'node:crypto';
import { range } from '../measure/numbers.mjs';

let seed = 1;

/** A seeded generator, so that every system gets the same jobs and delays. */
export function random() {
  seed = (seed * 48271) % 2147483647;
  return seed / 2147483647;
}

/**
 * Returns a function that creates job `n` as `{ kind, data, priority?, id? }`. `kind` is the index of its definition.
 * `data.key` is `key`, or a random one of so many `keys`.
 */
export function jobFactory({ kinds, priorities, bytes, hasOwnIds, keys, key }) {
  const lines = bytes && orderLines(bytes);

  return n => ({
    kind: Math.floor(random() * kinds),
    data: {
      n,
      userId: 4711,
      email: 'user@example.com',
      ...(lines && { lines }),
      ...((key || keys) && { key: key ?? `key${Math.floor(random() * keys)}` }),
    },
    ...(priorities && { priority: n % priorities }),
    ...(hasOwnIds && { id: randomUUID() }),
  });
}

/** Each line takes about 100 bytes of JSON. */
function orderLines(bytes) {
  return range(bytes / 100).map(line => ({ line, sku: randomUUID(), quantity: 3, price: 12.5, tags: ['new', 'eu'] }));
}

/** `groups` jobs that each depend on 100 parents, which is the maximum, and a root that depends on those. */
export function dependencyTree(groups) {
  const job = (id, parents) => ({
    kind: 0,
    data: { n: 0 },
    id,
    ...(parents && { after: parents.map(parent => ({ scope: '', id: parent.id })) }),
  });
  const leaves = range(groups).map(group => range(100).map(n => job(`leaf-${group}-${n}`)));
  const joins = leaves.map((parents, group) => job(`join-${group}`, parents));

  return [...leaves.flat(), ...joins, job('root', joins)];
}
