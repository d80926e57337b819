import { EntityManager } from '@mikro-orm/core';
import { Injectable, Logger } from '@nestjs/common';
import { Jobs, type JobOf } from 'mikro-orm-jobs';
import { HandleJob } from 'mikro-orm-jobs/nestjs';
import { Order } from './entities.js';
import { chargeCard, sendReceipt } from './jobs.js';

/** A fake bank, which charges each idempotency key once. */
@Injectable()
export class Bank {
  async charge(_amount: number, _options: { idempotencyKey: string; signal: AbortSignal }): Promise<void> {}
}

/** A fake mail server. */
@Injectable()
export class Mailer {
  private readonly log = new Logger(Mailer.name);

  async send(text: string): Promise<void> {
    this.log.log(text);
  }
}

@Injectable()
export class Billing {
  constructor(
    private readonly em: EntityManager,
    private readonly jobs: Jobs,
    private readonly bank: Bank,
    private readonly mailer: Mailer,
  ) {}

  /**
   * The handler may run twice, so the bank gets an idempotency key. Its writes commit once, with the job's completion.
   */
  @HandleJob(chargeCard)
  async charge(job: JobOf<typeof chargeCard>): Promise<void> {
    const { orderId } = job.payload;
    const { amount } = await this.em.findOneOrFail(Order, { id: orderId });
    await this.bank.charge(amount, { idempotencyKey: job.idempotencyKey, signal: job.signal });

    await job.transactional(async em => {
      const order = await em.findOneOrFail(Order, { id: orderId });
      order.state = 'paid';
      await this.jobs.stage(em, sendReceipt.create({ orderId }, { scope: job.scope, id: `${orderId}:receipt` }));
    });
  }

  @HandleJob(sendReceipt)
  async receipt({ payload }: JobOf<typeof sendReceipt>): Promise<void> {
    const { id, amount } = await this.em.findOneOrFail(Order, { id: payload.orderId });
    await this.mailer.send(`order ${id}: ${amount / 100} € paid`);
  }
}
