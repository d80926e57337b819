// Starts the application in the form that the argument names.
import { NestFactory } from '@nestjs/core';
import { Transport, type MicroserviceOptions } from '@nestjs/microservices';
import { AppModule } from './app.module.js';
import { rmqOptions } from './rmq-options.js';

const forms = {
  hybrid: () => import('./main.js'),
  rabbitmq: () => listen(rmqOptions),
  nats: () => listen({ transport: Transport.NATS, options: { servers: [process.env.NATS_URL!] } }),
  context: () => NestFactory.createApplicationContext(AppModule),
};

export type Form = keyof typeof forms;

await forms[process.argv[2] as Form]();
console.log('application is ready');

async function listen(options: MicroserviceOptions): Promise<void> {
  const app = await NestFactory.createMicroservice<MicroserviceOptions>(AppModule, options);
  await app.enableShutdownHooks().listen();
}
