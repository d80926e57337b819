// What differs from one version to another.
import type { Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { FastifyAdapter } from '@nestjs/platform-fastify';

export { CreateRequestContext, EnsureRequestContext, Transactional } from '@mikro-orm/decorators/legacy';

export const startsWithoutDatabase = true;

export const createApplication = (module: Type) =>
  NestFactory.create(module, new FastifyAdapter(), { logger: ['error'] });
