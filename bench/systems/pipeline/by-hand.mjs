// The inbox and the outbox that the user of another job queue writes by hand.
import { insertPayment } from './payments.mjs';

export async function createMessageTables({ em }) {
  await em.execute('create table inbox (id varchar(255) primary key)');
  await em.execute(
    'create table outbox (id varchar(255) primary key, name varchar(255) not null, content text not null)',
  );
}

export function consumeByHand(orm, id, enqueue) {
  return orm.em.fork().transactional(async em => {
    const receipts = await em.execute('insert into inbox values (?) on conflict do nothing returning id', [id]);
    if (receipts.length === 0) return;

    insertPayment(em, id);
    await enqueue(em);
    const message = [id, 'payment.booked', JSON.stringify({ id })];
    await em.execute('insert into outbox (id, name, content) values (?, ?, ?)', message);
  });
}
