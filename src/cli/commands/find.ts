import { findByTypedId } from '../../core/input/search.ts';
import type { Jobs } from '../../index.ts';
import { exitCodes } from '../cli-error.ts';
import type { Command } from './command.ts';
import { printJobs } from './list.ts';
import type { Matching } from './matching-jobs.ts';
import { singleArg } from './positional-args.ts';

export const find: Command = {
  name: 'find',
  args: 'TEXT',
  summary: 'Finds a job by ID, or searches the IDs, metadata, errors and payloads of recent jobs.',
  options: {},
  examples: ['find order-77:charge', 'find ECONNREFUSED'],
  isReadOnly: true,
  run: async invocation => {
    const text = singleArg(invocation, 'search text');
    const found = await foundBy(invocation.jobs, text);

    printJobs(invocation, found);
    return found.jobs.length === 0 ? exitCodes.problemFound : exitCodes.ok;
  },
};

async function foundBy(jobs: Jobs, text: string): Promise<Matching> {
  const withId = await findByTypedId(text, id => jobs.admin.find(id));
  return withId.length > 0 ? { jobs: withId, next: null, searchedTo: null } : jobs.admin.list({ text });
}
