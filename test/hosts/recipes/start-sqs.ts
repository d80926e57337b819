// Runs the batch consumer of docs/sqs.md on the queue that the argument names, until it is killed.
import { MikroORM } from '@mikro-orm/core';
import { Jobs } from 'mikro-orm-jobs';
import { ormOptions } from './shop.js';
import { consumeSqsBatches } from './sqs-batches.js';
import { sqs } from './sqs-client.js';

const jobs = new Jobs({ orm: await MikroORM.init(ormOptions(process.env.DATABASE_URL!)) });
const { signal } = new AbortController();
await consumeSqsBatches(jobs, { sqs, queueUrl: process.argv[2]!, consumer: 'billing', signal });
