import { Migrator } from '@mikro-orm/migrations';
import { MikroORM } from '@mikro-orm/postgresql';
import { jobEntities, Jobs } from 'mikro-orm-jobs';
import { jobMigrations } from 'mikro-orm-jobs/migrations';
import { CreateOrders, Order } from './orders';

export const orm = await MikroORM.init({
  clientUrl: process.env.DATABASE_URL!,
  entities: [Order, ...jobEntities],
  extensions: [Migrator],
  migrations: {
    migrationsList: [...jobMigrations, { name: 'CreateOrders', class: CreateOrders }],
    snapshot: false,
  },
});
export const jobs = new Jobs({ orm });
