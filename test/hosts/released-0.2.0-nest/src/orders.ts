import { EntityManager } from '@mikro-orm/core';
import { Transactional } from '@mikro-orm/decorators/legacy';
import { Body, Controller, Get, Injectable, Param, Post } from '@nestjs/common';
import { Jobs } from 'mikro-orm-jobs';
import { randomUUID } from 'node:crypto';
import { Order } from './entities.js';
import { chargeCard } from './jobs.js';

@Injectable()
export class Orders {
  constructor(
    private readonly em: EntityManager,
    private readonly jobs: Jobs,
  ) {}

  /** The order and the job that charges it are committed together, or not at all. */
  @Transactional()
  async place(amount: number): Promise<Order> {
    const order = this.em.create(Order, { id: randomUUID(), amount, state: 'open' });
    await this.jobs.stage(this.em, chargeCard.create({ orderId: order.id }, { id: `${order.id}:charge` }));

    return order;
  }
}

@Controller('orders')
export class OrdersController {
  constructor(
    private readonly orders: Orders,
    private readonly em: EntityManager,
  ) {}

  @Post()
  place(@Body() { amount }: { amount: number }) {
    return this.orders.place(amount);
  }

  @Get(':id')
  find(@Param('id') id: string) {
    return this.em.findOneOrFail(Order, { id });
  }
}
