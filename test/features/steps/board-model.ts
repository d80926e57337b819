import { Collection, EntitySchema, type ScalarReference } from '@mikro-orm/core';
import { Note } from '../../executor/support/note.entity.ts';
import { mikroOrmMajor } from '../../support/orm.ts';
import type { given, Flow } from './flow.ts';
import type { Em, StepWorld } from './support.ts';

export class Pin {
  id!: string;
  note?: Note;
  board?: Board;
  color?: string;
}

export class Board {
  id!: string;
  cover?: Pin;
  pins = new Collection<Pin>(this);
  favorites = new Collection<Pin>(this);
}

const boardSchema = new EntitySchema<Board>({
  class: Board,
  properties: {
    id: { type: 'string', primary: true },
    cover: { kind: '1:1', entity: () => Pin, owner: true, nullable: true, deleteRule: 'set null' },
    pins: { kind: '1:m', entity: () => Pin, mappedBy: 'board' },
    favorites: { kind: 'm:n', entity: () => Pin, owner: true },
  },
});

const pinSchema = new EntitySchema<Pin>({
  class: Pin,
  properties: {
    id: { type: 'string', primary: true },
    note: { kind: 'm:1', entity: () => Note, nullable: true },
    board: { kind: 'm:1', entity: () => Board, nullable: true },
    color: { type: 'string', nullable: true },
  },
});

export class Shape {
  id!: string;
  parent?: Shape;
}

export class Circle extends Shape {}

const shapeSchema = new EntitySchema<Shape>({
  class: Shape,
  abstract: true,
  discriminatorColumn: 'type',
  properties: {
    id: { type: 'string', primary: true },
    parent: { kind: 'm:1', entity: () => Shape, nullable: true, deleteRule: 'set null' },
  },
});

const circleSchema = new EntitySchema<Circle, Shape>({ class: Circle, extends: shapeSchema });

export class Vote {
  pin!: Pin;
  voter!: string;
}

const voteSchema = new EntitySchema<Vote>({
  class: Vote,
  properties: {
    pin: { kind: 'm:1', entity: () => Pin, primary: true, deleteRule: 'cascade' },
    voter: { type: 'string', primary: true },
  },
});

class Link {
  pin?: Pin;
}

export class Card {
  id!: string;
  link!: Link;
}

const linkSchema = new EntitySchema<Link>({
  class: Link,
  embeddable: true,
  properties: { pin: { kind: 'm:1', entity: () => Pin, nullable: true, deleteRule: 'set null' } },
});

const cardSchema = new EntitySchema<Card>({
  class: Card,
  properties: { id: { type: 'string', primary: true }, link: { kind: 'embedded', entity: () => Link } },
});

export class Money {
  cents!: number;
}

export class Account {
  id!: string;
  balance!: Money;
  paidAt?: Date;
  closedAt?: ScalarReference<Date>;
  version?: number;
}

const moneySchema = new EntitySchema<Money>({
  class: Money,
  embeddable: true,
  properties: { cents: { type: 'number' } },
});

const accountSchema = new EntitySchema<Account>({
  class: Account,
  properties: {
    id: { type: 'string', primary: true },
    balance: { kind: 'embedded', entity: () => Money },
    paidAt: { type: 'Date', nullable: true },
    closedAt: { type: 'Date', nullable: true, ref: true },
    version: { type: 'number', version: true },
  },
});

export class Invoice {
  year!: number;
  serial!: number;
}

export class Payment {
  invoice!: Invoice;
  amount!: Money;
}

const invoiceSchema = new EntitySchema<Invoice>({
  class: Invoice,
  properties: { year: { type: 'number', primary: true }, serial: { type: 'number', primary: true } },
});

const paymentSchema = new EntitySchema<Payment>({
  class: Payment,
  properties: {
    invoice: { kind: '1:1', entity: () => Invoice, owner: true, primary: true },
    amount: { kind: 'embedded', entity: () => Money },
  },
});

export type Transact = (job: Flow, work: (em: Em) => Promise<undefined>) => Promise<unknown>;

export const stepKinds: Array<[string, Transact]> = [
  ['step', (job, work) => job.transactionalStep('a', work)],
  ['page', (job, work) => job.iterate('pages', 0, work)],
];

export function write(em: Em, id: string, text = ''): void {
  em.persist(em.create(Note, { id, text }));
}

export function addFilter(em: Em, name: string, cond: object): void {
  const args = mikroOrmMajor === 6 ? [name, cond] : [{ name, cond }];
  (em as { addFilter(...args: unknown[]): void }).addFilter(...args);
}

export const boardSchemas = [
  pinSchema,
  boardSchema,
  shapeSchema,
  circleSchema,
  voteSchema,
  linkSchema,
  cardSchema,
  moneySchema,
  accountSchema,
  invoiceSchema,
  paymentSchema,
];

export async function drainTwice(world: StepWorld, handler: Awaited<ReturnType<typeof given>>) {
  const first = await world.drain(handler);
  const notes = await world.notes();
  world.clock.advance(1000);

  return { first, notes, second: await world.drain(handler) };
}
