// Runs both subscribers, and relays the API's messages as plain JSON.
import type { OutgoingMessage, Transport } from '../../../../src/index.ts';
import { nats } from '../../../../src/transports/nats/index.ts';
import { rabbitmq } from '../../../../src/transports/rabbitmq/index.ts';
import { runUntilTerminated } from '../../../faults/processes/programs/run-until-terminated.ts';
import { invoice, orderPlaced, reserve } from './model.ts';
import { crashPoint, executorOf, hasShortLeases, jobs, orm, url } from './service.ts';

const write = ({ id, name, version, content }: OutgoingMessage) => ({ body: content, headers: { id, name, version } });
const broker = url.startsWith('nats:')
  ? nats({ connection: { servers: url }, write })
  : rabbitmq({ url, exchange: 'events', write });
const transport: Transport = {
  ...broker,
  async publish(messages, signal) {
    const answers = await broker.publish(messages, signal);
    for (const { content } of messages) crashPoint("after the broker's confirm", orderPlaced.parse(content).orderId);
    return answers;
  },
};

// A relay's lease is four times its timeout.
const relay = jobs.relay({ transport, ...(hasShortLeases && { timeout: '1500ms' }) });
const executor = executorOf(reserve, invoice);

await runUntilTerminated(
  { start: () => relay.start().then(() => executor.start()), stop: () => relay.stop().then(() => executor.stop()) },
  orm,
);
