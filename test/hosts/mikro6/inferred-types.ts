// With `declaration`, which NestJS projects have by default, the package must export every name in an inferred type.
import type { EntityManager } from '@mikro-orm/core';
import {
  defineJob,
  defineMessage,
  defineWorkflow,
  messageBatchHandler,
  messageHandler,
  routeMessages,
  type AnyDefinition,
  type JobOf,
  type Jobs,
  type RunningJob,
} from 'mikro-orm-jobs';
import { kafka, type KafkaOptions, type KafkaRecord } from 'mikro-orm-jobs/kafka';
import type { DrainResult } from 'mikro-orm-jobs/testing';
import type { sendReceipt } from './jobs';

declare const jobs: Jobs;

export const inTransaction = (em: EntityManager) => jobs.in(em);
export const health = async () => ({ ...(await jobs.health()) });
export const whyWaiting = async (id: string) => ({ id, ...(await jobs.whyWaiting(id)) });
export const waiting = async (id: string) => [await jobs.whyWaiting(id)].filter(why => why.reason !== 'not_found');
export const details = async (id: string) => ({ ...(await jobs.get(id, { payload: true })) });
export const drained = (result: DrainResult) => ({ ...result });
export const traced = (job: JobOf<typeof sendReceipt>) => ({ job, id: job.id });
export const tracedAny = <D extends AnyDefinition>(job: JobOf<D>) => ({ job, id: job.id });
export const listed = (job: RunningJob<null, EntityManager>) => [job].slice();
export const copied = (job: JobOf<typeof sendReceipt>) => ({ ...job });
export const copiedAny = <D extends AnyDefinition>(job: JobOf<D>) => ({ ...job });

export const define = defineJob.withDefaults({ queue: 'orders' });
export const defineFlow = defineWorkflow.withDefaults({ queue: 'orders' });
export const fulfil = defineFlow<null, Date>()({ name: 'fulfil', result: true, steps: ['pay'], signals: { go: true } });
export const order = (id: string) => jobs.get(fulfil, id);
export const overview = async () => ({ ...(await jobs.admin.overview()) });
export const limits = async () => (await jobs.limits.list()).map(status => ({ ...status }));
export const steps = async (id: string) => (await jobs.steps(id)).map(step => ({ ...step }));
export const schedules = (em: EntityManager) => jobs.in(em).recurring;

export const workflow = defineWorkflow.withDefaults({ queue: 'orders' });
export const ship = workflow<null, Date>()({ name: 'ship', result: true, steps: ['pack'], signals: { go: true } });
export const refund = defineWorkflow<null>()({ name: 'refund', steps: ['pay'], onFailure: ship });
export const copiedShipping = (job: JobOf<typeof ship>) => ({ ...job });
export const tracedShipping = (job: JobOf<typeof ship>) => ({ job, id: job.id });
export const shipment = (id: string) => jobs.get(ship, id);
export const packed = (job: JobOf<typeof ship>) => job.parallel([() => job.step('pack', () => new Date())]);
export const subscribe = defineWorkflow<null>()({
  name: 'subscribe',
  steps: ['charge'],
  signals: { usage: true },
  repeatedSignals: ['usage'],
  onCancel: ship,
});
export const usage = (job: JobOf<typeof subscribe>) => job.waitForSignal('usage', { timeout: '30d' });

export const outbox = () => jobs.outbox;
export const shipped = defineMessage<null>()({ name: 'shipped', key: null, subscribers: [refund] });
export const copiedShipped = { ...shipped };
export const onShipped = messageHandler(shipped, () => {});
export const router = routeMessages([onShipped]);
export const batchHandlers = [messageBatchHandler(shipped, {}, () => {}), messageBatchHandler({}, () => {})] as const;
export const unitOfWork = () => jobs.unitOfWork;
export const { consumeBatch } = jobs.unitOfWork;
export const unacked = async () => (await consumeBatch([], 'billing', router)).filter(each => each.reply !== 'ack');

export const broker = kafka({ connection: { 'bootstrap.servers': 'kafka:9092' } });
export const copiedBroker = { ...broker };
export const consuming = () => broker.consume(jobs, { group: 'billing', topics: ['orders'] }, router);
export const connectionOf = (options: KafkaOptions) => ({ ...options });
export const copiedRecord = (record: KafkaRecord) => ({ ...record });
