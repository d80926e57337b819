import 'reflect-metadata';
import { MikroORM } from '@mikro-orm/core';
import { NestFactory } from '@nestjs/core';
import { AppModule } from './app.module.js';

const app = await NestFactory.create(AppModule);
await app.get(MikroORM).schema.update(); // use migrations in production
await app.listen(process.env.PORT ?? 3000);
console.log(`listening on ${await app.getUrl()}`);
