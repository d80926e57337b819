import { defineJob, type JobOf } from 'mikro-orm-jobs';

export const sendReceipt = defineJob<{ orderId: string }>()({ name: 'receipt.send' });

export async function handleReceipt(job: JobOf<typeof sendReceipt>): Promise<void> {
  await fetch(`${process.env.MAIL_URL}/original/${job.payload.orderId}`, { method: 'POST', signal: job.signal });
}
