// What differs from one version to another.
import type { Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';

export { CreateRequestContext, EnsureRequestContext, Transactional } from '@mikro-orm/core';

export const startsWithoutDatabase = false;

export const createApplication = (module: Type) => NestFactory.create(module, { logger: ['error'] });
