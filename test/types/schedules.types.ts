import { defineJob, type JobDefinition } from '../../src/index.ts';
import { HandleJob } from '../../src/nestjs/index.ts';

const sweep = defineJob<null>()({ name: 'sweep' });
const digest = defineJob<{ id: string }>()({ name: 'digest' });
const nullable = defineJob<{ id: string } | null>()({ name: 'nullable' });

sweep.create();
defineJob<void>()({ name: 'void' }).create();
defineJob()({ name: 'unknown' }).create();
// @ts-expect-error -- the payload is required
digest.create();
// @ts-expect-error -- null means something here
nullable.create();

HandleJob(sweep, { cron: '@daily' });
// @ts-expect-error -- the payload is required
HandleJob(digest, { cron: '@daily' });

// @ts-expect-error -- the failure job must accept the payload
defineJob<{ id: string }>()({ name: 'digest', onFailure: sweep });

export const widened: JobDefinition<unknown> = digest;
