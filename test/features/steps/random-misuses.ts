import { Cart, Company, Line, Tag } from './shop-model.ts';
import type { Em } from './support.ts';
import { keptSection, Voucher } from './workflow-model.ts';

export interface KeptEntities {
  readonly cart: Cart;
  readonly voucher: Voucher;
  readonly created: Tag;
}

export async function entitiesToKeep(em: Em): Promise<KeptEntities> {
  const cart = await em.findOneOrFail(Cart, keptSection + 1, { populate: ['lines', 'tags'] });
  const voucher = await em.findOneOrFail(Voucher, keptSection + 1);

  return { cart, voucher, created: em.create(Tag, { id: keptSection + 5, amount: 0 }) };
}

const otherCart = (em: Em) => em.findOneOrFail(Cart, keptSection + 2, { populate: ['lines', 'tags'] });
const fresh = { id: keptSection + 6, amount: 0 };

/** The ways to write an earlier step's entity. A workflow must refuse each. */
export const misuses: Record<string, (em: Em, kept: KeptEntities) => unknown> = {
  change: (_, { cart }) => cart.amount++,
  changeCreated: (_, { created }) => created.amount++,
  changeEmbedded: (_, { cart }) => cart.shipping!.cents++,
  changeItem: (_, { cart }) => cart.lines[0]!.amount++,
  changeReference: (_, { cart }) => (cart.coupon!.amount = 5),
  assign: (em, { cart }) => em.assign(cart, { amount: 5 }),
  persist: (em, { cart }) => em.persist(Object.assign(cart, { amount: 5 })),
  persistAndFlush: (em, { cart }) => em.persist(Object.assign(cart, { amount: 5 })).flush(),
  remove: (em, { cart }) => em.remove(cart),
  removeCreated: (em, { created }) => em.remove(created),
  softDelete: (em, { voucher }) => em.remove(voucher),
  setRelation: (em, { cart }) => (cart.customer = em.create(Company, fresh)),
  clearRelation: (_, { cart }) => (cart.coupon = null),
  addItem: (em, { cart }) => cart.tags.add(em.create(Tag, fresh)),
  dropTag: (_, { cart }) => cart.tags.remove(cart.tags[0]!),
  dropLines: (_, { cart }) => cart.lines.removeAll(),
  createChild: (em, { cart }) => em.create(Line, { ...fresh, cart }),
  moveChild: async (em, { cart }) => ((await otherCart(em)).lines[0]!.cart = cart),
  addAsItem: async (em, { created }) => (await otherCart(em)).tags.add(created),
};
