// Commits an outbox message and a job: as a typed message with one subscriber, or with `stage()` and a plain message.
import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import { defineJob, defineMessage, Jobs } from '../dist/index.mjs';
import { inParallel } from '../host/in-parallel.mjs';
import { range } from '../measure/numbers.mjs';

export { ormOptions } from './ours.mjs';

const name = 'order.placed';
const schema = z.object({ orderId: z.number().int(), customer: z.string(), total: z.number() });
const key = ({ orderId }) => `order:${orderId}`;
const receipt = defineJob({ name: 'receipt', schema });
const orderPlaced = defineMessage({ name, schema, key, subscribers: [receipt] });
const plainMessage = order => ({ id: randomUUID(), name, version: '1', content: JSON.stringify(order) });

export function open({ orm, callers, isInUnit }) {
  const jobs = new Jobs({ orm });
  const forms = isInUnit ? inUnit(jobs) : inTransaction(jobs, orm);
  let orders = 0;

  return {
    prepare: () => orm.migrator.up(),

    async publish({ form, count }) {
      await inParallel(callers, range(count), () => forms[form]({ orderId: ++orders, customer: 'Ada', total: 12.5 }));
      return { done: count };
    },

    async checkRows() {
      for (const table of ['durable_job', 'durable_outbox_message']) {
        const [{ count }] = await orm.em.execute(`select count(*)::int from ${table}`);
        if (count !== orders) throw new Error(`${table} has ${count} rows for ${orders} orders.`);
      }
    },
  };
}

function inUnit({ unitOfWork }) {
  return {
    typed: order => unitOfWork.execute(async unit => unit.outbox.add(orderPlaced.create(order))),
    plain: order =>
      unitOfWork.execute(async unit => {
        await unit.stage(receipt.create(order));
        unit.outbox.add(plainMessage(order), { key: key(order) });
      }),
  };
}

function inTransaction(jobs, orm) {
  return {
    typed: order => orm.em.fork().transactional(em => jobs.outbox.add(em, orderPlaced.create(order))),
    plain: order =>
      orm.em.fork().transactional(async em => {
        await jobs.stage(em, receipt.create(order));
        await jobs.outbox.add(em, plainMessage(order), { key: key(order) });
      }),
  };
}
