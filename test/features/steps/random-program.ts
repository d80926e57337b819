import type { EntityClass } from '@mikro-orm/core';
import { randomNumbers } from '../../support/random.ts';
import { Cart, Company, Coupon, Customer, Line, Remark, Tag, type Row } from './shop-model.ts';
import { Voucher, Wallet } from './workflow-model.ts';
import type { Em } from './support.ts';

const relations = new Map<EntityClass<Row>, string[]>([
  [Cart, ['customer', 'coupon', 'lines', 'tags']],
  [Customer, ['carts', 'carts.lines']],
  [Coupon, ['cart']],
  [Line, ['cart', 'cart.lines']],
  [Tag, ['carts']],
  [Remark, ['cart']],
]);

export type Program = ReturnType<typeof randomProgram>;

interface ProgramOptions {
  /** The id of the first entity that it creates. */
  readonly firstId?: number;
  /** The possible numbers of operations. */
  readonly lengths?: readonly number[];
  /** Added to the ids of the rows that it loads. */
  readonly section?: number;
  /** Needs `workflowSchemas`. */
  readonly hasSoftDeletes?: boolean;
  /** Leaves out the operations that flush. */
  readonly isBuffered?: boolean;
}

/**
 * Seeded operations on the shop: `load` runs before a transaction, and `work` in it.
 *
 * @param isShared whether `work` changes the entities that `load` has loaded, which a page may not
 */
export function randomProgram(seed: number, isShared: boolean, options: ProgramOptions = {}) {
  const { firstId = 10, lengths = [1, 2, 3, 5, 8], section = 0, hasSoftDeletes, isBuffered } = options;
  const random = randomNumbers(seed);
  const pick = <T>(...choices: T[]) => choices[Math.floor(random() * choices.length)]!;
  const held = new Map<string, Row>();
  const removed = new Set<string>();
  const log: string[] = [];
  let nextId = firstId;
  const fresh = () => ({ id: nextId++, amount: 0 });
  const anyType = () => pick(Cart, ...relations.keys());

  async function get<T extends Row>(em: Em, type: EntityClass<T>, id = section + pick(1, 1, 2)): Promise<T> {
    const key = `${type.name} ${id}`;
    const populate = (relations.get(type) ?? []).filter(() => random() < 0.4);
    const known = pick(held.get(key), undefined);
    log.push(known ? key : `find ${key} [${populate.join()}]`);
    const found = removed.has(key) ? null : (known ?? (await em.findOne<Row>(type, { id }, { populate } as object)));
    if (found === null) throw new Gone();
    held.set(key, found);

    return found as T;
  }

  async function remove(em: Em, type: EntityClass<Row>): Promise<void> {
    const entity = await get(em, type);
    removed.add(`${type.name} ${entity.id}`);
    em.remove(entity);
  }

  const softDeletes: typeof operations = {
    removeVoucher: em => remove(em, Voucher),
    removeVouchers: async em => em.remove(await em.find(Voucher, { wallet: section + 1 })),
    removeWallet: async em => em.remove(await em.populate(await get(em, Wallet), ['vouchers'])),
    dropVoucher: async em => (await (await get(em, Wallet)).vouchers.load()).remove(({ id }) => id === section + 3),
    changeVouchers: async em => (await (await get(em, Wallet)).vouchers.loadItems()).forEach(each => each.amount++),
  };

  // A seed picks by position, so a new entry here would change the program of every seed.
  const operations: Record<string, (em: Em) => Promise<unknown>> = {
    load: em => get(em, anyType()),
    populate: async em => em.populate(await get(em, Cart), ['customer', 'coupon', 'lines', 'tags']),
    change: async em => (await get(em, anyType())).amount++,
    changeShipping: async em => (await get(em, Cart)).shipping!.cents++,
    changeLines: async em => (await (await get(em, Cart)).lines.loadItems()).forEach(line => line.amount++),
    createLine: async em => em.create(Line, { ...fresh(), cart: await get(em, Cart) }),
    createRemark: async em => em.create(Remark, { ...fresh(), cart: await get(em, Cart) }),
    createCart: async em => em.create(Cart, { ...fresh(), customer: await get(em, Customer) }),
    newCustomer: async em => ((await get(em, Cart)).customer = em.create(Company, fresh())),
    newCoupon: async em => ((await get(em, Cart)).coupon = em.create(Coupon, fresh())),
    newTag: async em => (await get(em, Cart)).tags.add(em.create(Tag, fresh())),
    addTag: async em => (await (await get(em, Cart)).tags.load()).add(await get(em, Tag)),
    dropTag: async em => (await (await get(em, Cart)).tags.load()).remove(await get(em, Tag)),
    dropTagged: async em => (await (await get(em, Tag)).carts.load()).remove(await get(em, Cart)),
    dropLine: async em => (await (await get(em, Cart)).lines.load()).remove(line => line.id === section + 3),
    dropCarts: async em => (await (await get(em, Customer)).carts.load()).removeAll(),
    dropCoupon: async em => ((await get(em, Cart)).coupon = null),
    moveLine: async em => ((await get(em, Line)).cart = await get(em, Cart)),
    moveCart: async em => ((await get(em, Cart)).customer = await get(em, Customer)),
    remove: em => remove(em, anyType()),
    savepoint: em =>
      em.transactional(nested =>
        operations[pick('change', 'createLine', 'dropLine', 'remove')]!(nested).catch(skipIfGone),
      ),
    flush: em => em.flush(),
    ...(hasSoftDeletes && softDeletes),
  };
  const names = [...Object.keys(operations), 'remove', 'remove', 'flush'].filter(
    name => !(isBuffered && (name === 'flush' || name === 'savepoint')),
  );

  return {
    log,
    async load(em: Em): Promise<void> {
      for (let left = pick(0, 1, 2, 3); left > 0; left--) await get(em, anyType());
      if (!isShared) held.clear();
    },
    async work(em: Em): Promise<undefined> {
      for (let left = pick(...lengths); left > 0; left--) {
        const name = pick(...names);
        log.push(`${name}:`);
        await operations[name]!(em).catch(skipIfGone);
      }
    },
  };
}

/** Skips an operation whose entity has been removed. */
class Gone extends Error {}

function skipIfGone(error: unknown): void {
  if (!(error instanceof Gone)) throw error;
}
