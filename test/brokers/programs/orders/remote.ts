// Consumes the plain JSON into a database of its own, and runs the jobs that its handler stages.
import { messageHandler, routeMessages, type Message } from '../../../../src/index.ts';
import { nats } from '../../../../src/transports/nats/index.ts';
import { rabbitmq } from '../../../../src/transports/rabbitmq/index.ts';
import { runUntilTerminated } from '../../../faults/processes/programs/run-until-terminated.ts';
import { Effect, orderPaid, orderPlaced, pack } from './model.ts';
import { crashPoint, executorOf, jobs, orm, url } from './service.ts';

const orderIds = new WeakMap<object, number>();
orm.em.getEventManager().registerSubscriber({
  afterTransactionCommit: ({ em }) => crashPoint('before the acknowledgement', orderIds.get(em) ?? 0),
});

const router = routeMessages([
  messageHandler(orderPlaced, async (unit, { payload }) => {
    await unit.em.insert(Effect, { name: 'placed', ...payload });
    await unit.stage(pack.create(payload));
    crashPoint('after stage()', payload.orderId);
    orderIds.set(unit.em, payload.orderId);
  }),
  messageHandler(orderPaid, (unit, { payload }) => void unit.em.create(Effect, { name: 'paid', ...payload })),
]);

const consumer = url.startsWith('nats:')
  ? await nats({ connection: { servers: url } }).consume(
      jobs,
      { stream: 'events', durable: 'remote', read: got => messageOf(got.string(), name => got.headers!.get(name)) },
      router,
    )
  : await rabbitmq({ url }).consume(
      jobs,
      { queue: 'remote', read: got => messageOf(String(got.content), name => got.properties.headers![name]) },
      router,
    );
const executor = executorOf(pack);

await runUntilTerminated(
  { start: () => executor.start(), stop: () => consumer.stop().then(() => executor.stop()) },
  orm,
);

function messageOf(content: string, header: (name: string) => string): Message {
  return { id: header('id'), name: header('name'), version: header('version'), content };
}
