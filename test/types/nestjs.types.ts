import type { EntityManager } from '@mikro-orm/postgresql';
import type { TestingModule } from '@nestjs/testing';
import { Jobs, type Message, type Unit, type UnitOfWorkOptions } from '../../src/index.ts';
import { JobsModule } from '../../src/nestjs/index.ts';
import type { CoreEntityManager } from './hosts.ts';
import { expectType } from './same-type.ts';

declare const testing: TestingModule;
declare const injected: Jobs;
declare const message: Message;
declare const handle: (unit: Unit<EntityManager>) => Promise<void>;

void testing.get<Jobs<EntityManager>>(Jobs).unitOfWork.consume(message, 'shop', unit => handle(unit));
// @ts-expect-error without a type argument, the unit has the EntityManager of @mikro-orm/core
void injected.unitOfWork.consume(message, 'shop', unit => handle(unit));

JobsModule.forRoot({ unitOfWork: { requestContext: true } });
JobsModule.forRoot({
  unitOfWork: {
    requestContext(request, next) {
      expectType<CoreEntityManager>()(request.em);
      expectType<Message | null>()(request.message);
      return next();
    },
  },
});
JobsModule.forRootAsync({
  useFactory: async () => ({
    unitOfWork: {
      requestContext(request, next) {
        expectType<Message | null>()(request.message);
        return next();
      },
    },
  }),
});

// Options that were written for a driver's EntityManager.
declare const unitOfWork: UnitOfWorkOptions<EntityManager>;
JobsModule.forRoot({ unitOfWork });
