// Methods that test doubles may omit can still be spied on and mocked. Compiled by both type checks, never run.
import { jest } from '@jest/globals';
import type { Jobs } from '../../src/index.ts';

declare const jobs: Jobs;

jest.spyOn(jobs.outbox, 'addAndFlush').mockResolvedValue();
jest.spyOn(jobs.unitOfWork, 'consumeBatch').mockResolvedValue([]);
jest.mocked(jobs.outbox).addAndFlush.mockResolvedValue();

export const outbox: Pick<Jobs['outbox'], 'addAndFlush'> = { addAndFlush: jest.fn<Jobs['outbox']['addAndFlush']>() };
export const unitOfWork: Pick<Jobs['unitOfWork'], 'consumeBatch'> = { consumeBatch: async () => [] };
