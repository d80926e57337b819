import { ReflectMetadataProvider } from '@mikro-orm/decorators/legacy';
import { MikroOrmModule } from '@mikro-orm/nestjs';
import { defineConfig } from '@mikro-orm/sqlite';
import { Controller, Get, Module } from '@nestjs/common';
import { jobEntities } from 'mikro-orm-jobs';
import { JobsHealth, JobsModule } from 'mikro-orm-jobs/nestjs';
import { JobsPage } from './admin.js';
import { Bank, Billing, Mailer } from './billing.js';
import { Order, Report } from './entities.js';
import { chargeCard, reportSales, sendReceipt } from './jobs.js';
import { Orders, OrdersController } from './orders.js';
import { Reports } from './reports.js';

const config = defineConfig({
  dbName: process.env.DATABASE ?? 'shop.db',
  entities: [Order, Report, ...jobEntities],
  metadataProvider: ReflectMetadataProvider,
});

@Controller('health')
class HealthController {
  constructor(private readonly jobs: JobsHealth) {}

  @Get()
  check() {
    return this.jobs.check('jobs', { maxLag: '5m' });
  }
}

@Module({
  imports: [
    MikroOrmModule.forRoot(config),
    JobsModule.forRoot({
      executor: process.env.ROLE !== 'web',
      definitions: [chargeCard, sendReceipt, reportSales],
    }),
  ],
  controllers: [OrdersController, HealthController, JobsPage],
  providers: [Orders, Billing, Reports, Bank, Mailer],
})
export class AppModule {}
