// The application around the samples of docs/nestjs-microservices.md. The library has its default options.
import { MikroOrmModule } from '@mikro-orm/nestjs';
import { Controller, Injectable, Module } from '@nestjs/common';
import { Ctx, EventPattern, Payload, RmqContext, Transport } from '@nestjs/microservices';
import { Jobs, SnoozeError, type JobOf } from 'mikro-orm-jobs';
import { nats } from 'mikro-orm-jobs/nats';
import { HandleJob, JobsModule } from 'mikro-orm-jobs/nestjs';
import { rabbitmq } from 'mikro-orm-jobs/rabbitmq';
import { JetStreamPayments, RabbitmqPayments } from './consumers.js';
import { NatsPaymentsController } from './nats-payments.controller.js';
import { PaymentsController } from './payments.controller.js';
import { RmqInbox } from './rmq-inbox.js';
import { ormOptions, Payment, Receipt, sendReceipt } from './shop.js';

const { AMQP_URL, NATS_URL, DATABASE_URL, CONSUME_FROM, MAX_HOLD_MS } = process.env;

@Injectable()
class Receipts {
  @HandleJob(sendReceipt, { transactional: true })
  async send(job: JobOf<typeof sendReceipt>) {
    job.em.persist(new Receipt(job.payload.orderId));
  }
}

@Controller()
class TestController {
  private readonly tried = new Set<string>();

  constructor(
    private readonly inbox: RmqInbox,
    private readonly jobs: Jobs,
  ) {
    if (MAX_HOLD_MS) inbox.maxHoldMs = Number(MAX_HOLD_MS);
  }

  /** The event's id names the outcome of its first try. */
  @EventPattern<string>('scripted', Transport.RMQ)
  async scripted(@Payload('eventId') id: string, @Ctx() context: RmqContext) {
    console.log(`${context.getMessage().fields.redelivered ? 'redelivered' : 'received'} ${id}`);

    await this.inbox.consume(context, 'billing', async ({ em }) => {
      await em.persist(new Payment(id)).flush();
      if (this.tried.has(id)) return;

      this.tried.add(id);
      if (id === 'failed') throw new Error('declined');
      if (id === 'snoozed') throw new SnoozeError('1s');
      if (id === 'snoozed-long') throw new SnoozeError('1d');
    });
  }

  /** The manual advises against the inbox on core NATS, but a burst or a shutdown must not be what loses an event. */
  @EventPattern('consumed', Transport.NATS)
  async consumed(@Payload('eventId') id: string) {
    await this.jobs.unitOfWork.consume({ id, name: 'consumed', version: '1', content: '' }, 'billing', async unit => {
      unit.em.persist(new Payment(id));
    });
  }

  /** NATS keeps a sender's order, so the handlers of all earlier events have begun. */
  @EventPattern('marker', Transport.NATS)
  marker(@Payload() name: string) {
    console.log(`received marker ${name}`);
  }
}

const broker =
  CONSUME_FROM === 'jetstream'
    ? nats({ connection: { servers: NATS_URL! } })
    : rabbitmq({ url: AMQP_URL!, exchange: 'amq.topic' });

@Module({
  imports: [MikroOrmModule.forRoot(ormOptions(DATABASE_URL!)), JobsModule.forRoot({ broker })],
  controllers: [PaymentsController, NatsPaymentsController, TestController],
  providers: [
    RmqInbox,
    Receipts,
    ...(CONSUME_FROM === 'rabbitmq' ? [RabbitmqPayments] : []),
    ...(CONSUME_FROM === 'jetstream' ? [JetStreamPayments] : []),
  ],
})
export class AppModule {}
