import { z } from 'zod';
import {
  defineMessage,
  messageHandler,
  PermanentError,
  routeMessages,
  type Consumed,
  type Jobs,
  type Message,
  type Submission,
} from '../../src/index.ts';
import { Order, Payment, ReceiptLine } from './entities.ts';
import { askForRating, chargeCard, remindToPay, stopReminding } from './jobs.ts';

const amount = z.object({ order: z.string(), cents: z.int() });

// Incoming messages. One that doesn't match its schema is dead-lettered immediately, because a retry can't fix it.
export const orderPlaced = defineMessage({
  name: 'order.placed',
  schema: z.object({
    order: z.string(),
    customer: z.string(),
    card: z.string().optional(),
    lines: z.array(z.object({ text: z.string(), cents: z.int() })).min(1, 'is empty'),
  }),
  key: null,
});
export const invoicePaid = defineMessage({ name: 'invoice.paid', schema: amount, key: null });

// Outgoing messages. They share a key, so an order's acceptance is sent before its payment.
const orderAccepted = defineMessage({ name: 'order.accepted', schema: amount, key: ({ order }) => order });
const orderPaid = defineMessage({
  name: 'order.paid',
  schema: amount,
  key: ({ order }) => order,
  subscribers: [stopReminding], // `outbox.add()` enqueues this job in the same commit
});

const placeOrder = messageHandler(orderPlaced, async (unit, { id, payload }) => {
  const { order, customer, card, lines } = payload;
  const cents = lines.reduce((sum, line) => sum + line.cents, 0);

  unit.em.persist(new Order(order, customer, card ? 'card' : 'invoice', cents));
  unit.em.persist(lines.map(({ text, cents }) => new ReceiptLine(order, text, cents)));
  // The id is optional. A fixed one makes every run print the same report.
  unit.outbox.add(orderAccepted.create({ order, cents }, { id: `${id}:out` }));
  await unit.stage(card ? jobsForCard(order, card, cents) : jobsForInvoice(order));
});

const bookInvoice = messageHandler(invoicePaid, async (unit, { id, payload }) => {
  const { order, cents } = payload;
  // Messages can arrive out of order. Throwing retries this one a little later.
  if (!(await unit.em.findOne(Order, { id: order }))) throw new Error(`${order} does not exist yet`);

  unit.em.persist(new Payment(order, 'invoice', cents));
  unit.outbox.add(orderPaid.create({ order, cents }, { id: `${id}:out` }));
});

const router = routeMessages([placeOrder, bookInvoice], {
  // By default, an unknown name is retried, because a newer process may know it. This shop has only one process.
  otherwise: (_unit, { name }) => {
    throw new PermanentError(`no handler for ${name}`);
  },
});

/**
 * Handles one delivery. Everything that its handler writes, sends and stages commits together with the message's inbox
 * row, so a duplicate message is handled only once. The return value says what to reply to the broker.
 */
export function handle(jobs: Jobs, message: Message): Promise<Consumed> {
  return jobs.unitOfWork.consume(message, 'shop', router);
}

function jobsForCard(order: string, card: string, cents: number): Submission[] {
  return [
    chargeCard.create({ order, card, cents }, { id: `${order}:charge` }),
    askForRating.create({ order }, { id: `${order}:rating`, notBefore: new Date(Date.now() + 1000) }),
  ];
}

function jobsForInvoice(order: string): Submission[] {
  const inTwoWeeks = new Date(Date.now() + 14 * 24 * 3600 * 1000);

  return [remindToPay.create({ order }, { id: `${order}:reminder`, notBefore: inTwoWeeks })];
}
