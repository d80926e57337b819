// What differs from one version to another.
import type { Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';

export { CreateRequestContext, EnsureRequestContext, Transactional } from '@mikro-orm/decorators/legacy';

export const startsWithoutDatabase = true;

export const createApplication = (module: Type) => NestFactory.create(module, { logger: ['error'] });
