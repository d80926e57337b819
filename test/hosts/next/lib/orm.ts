import { Migrator } from '@mikro-orm/migrations';
import { MikroORM } from '@mikro-orm/postgresql';
import { jobEntities, Jobs } from 'mikro-orm-jobs';
import { jobMigrations } from 'mikro-orm-jobs/migrations';
import { CreateOrders, Order } from './orders';

const ownMigrations = [{ name: 'CreateOrders', class: CreateOrders }];

export const orm = await MikroORM.init({
  clientUrl: process.env.DATABASE_URL!,
  entities: [Order, ...jobEntities],
  extensions: [Migrator],
  migrations: {
    migrationsList: [...jobMigrations, ...ownMigrations],
    snapshot: false,
  },
});
export const jobs = new Jobs({ orm });
