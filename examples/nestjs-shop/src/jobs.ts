import { defineJob } from 'mikro-orm-jobs';

export const chargeCard = defineJob<{ orderId: string }>()({ name: 'card.charge' });
/** Requeued after a crash: a duplicate receipt is better than none. */
export const sendReceipt = defineJob<{ orderId: string }>()({ name: 'receipt.send', onInterrupt: 'requeue' });
export const reportSales = defineJob()({ name: 'sales.report', onInterrupt: 'requeue' });
