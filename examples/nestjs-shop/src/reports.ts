import { EntityManager } from '@mikro-orm/core';
import { Injectable, type OnApplicationBootstrap } from '@nestjs/common';
import { Jobs } from 'mikro-orm-jobs';
import { HandleJob } from 'mikro-orm-jobs/nestjs';
import { Order, Report } from './entities.js';
import { reportSales } from './jobs.js';

@Injectable()
export class Reports implements OnApplicationBootstrap {
  constructor(
    private readonly em: EntityManager,
    private readonly jobs: Jobs,
  ) {}

  /** `upsert` is idempotent, so every process can call it: there is one recurring job, and one report per night. */
  async onApplicationBootstrap(): Promise<void> {
    await this.jobs.recurring.upsert('sales-report', {
      cron: '0 2 * * *',
      timeZone: 'Europe/Berlin',
      job: reportSales.create({}),
    });
  }

  @HandleJob(reportSales, { transactional: true })
  async report(): Promise<void> {
    const paid = await this.em.find(Order, { state: 'paid' });
    this.em.create(Report, { amount: paid.reduce((sum, { amount }) => sum + amount, 0) });
  }
}
