import { jobs, orm } from '../../lib/jobs';
import { Order } from '../../lib/orders';
import { sendReceipt } from '../../lib/receipts';

export async function POST(request: Request) {
  const id = await request.text();
  await orm.em.fork().transactional(async em => {
    em.create(Order, { id });
    await jobs.stage(em, sendReceipt.create({ orderId: id }, { id }));
  });

  return new Response('placed');
}
