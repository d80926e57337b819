import { EntityManager } from '@mikro-orm/core';
import { Injectable } from '@nestjs/common';
import { HandleJob } from 'mikro-orm-jobs/nestjs';
import { Order, Report } from './entities.js';
import { reportSales } from './jobs.js';

@Injectable()
export class Reports {
  constructor(private readonly em: EntityManager) {}

  /** Runs once per night, however many instances of the application are running. */
  @HandleJob(reportSales, { cron: '0 2 * * *', timeZone: 'Europe/Berlin', transactional: true })
  async report(): Promise<void> {
    const paid = await this.em.find(Order, { state: 'paid' });
    this.em.create(Report, { amount: paid.reduce((sum, { amount }) => sum + amount, 0) });
  }
}
