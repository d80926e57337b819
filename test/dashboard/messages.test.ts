import { beforeEach, expect, test } from '@jest/globals';
import { PermanentError } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { textOf, Visitor } from './support/visitor.ts';

const on = useJobs('sqlite');
const visitor = new Visitor(on);
const message = { id: 'order-1:placed', name: 'order.placed', version: '1', content: '{}' };

beforeEach(async () => {
  await on.orm.em.fork().execute('delete from durable_outbox_message');
  await on.orm.em.fork().execute('delete from durable_inbox_message');
  await on.orm.em.fork().transactional(em => on.jobs.outbox.add(em, message, { destination: 'shop' }));
});

async function textOfView(view: string): Promise<string> {
  return textOf((await visitor.get({ page: 'messages', view })).text);
}

test('a pending outgoing message is listed, and can be discarded', async () => {
  expect(await textOfView('waiting')).toContain('order.placed@1 order-1:placed · to shop Due');

  const { headers } = await visitor.post({ page: 'messages', view: 'waiting' }, { action: 'discard-message', id: message.id });
  expect(await visitor.resultOf({ headers })).toEqual({ to: '?page=messages&view=waiting', notice: expect.stringContaining('The message was discarded') });
  expect(await textOfView('discarded')).toContain('Discarded by ann');
}); // prettier-ignore

test('a message that was refused is sent again', async () => {
  await on.orm.em.fork().execute(`update durable_outbox_message set state = 'review', stop_code = 'refused'`);
  expect(await textOfView('stopped')).toContain('Rejected by the receiver');

  await visitor.post({}, { action: 'resend-message', id: message.id });
  expect(await textOfView('waiting')).toContain(message.id);
  const again = await visitor.post({}, { action: 'resend-message', id: message.id });
  expect(await visitor.noticeOf(again)).toContain('Nothing was changed');
}); // prettier-ignore

test('a received message that failed is handled again', async () => {
  const refuse = () => Promise.reject(new PermanentError('no such order'));
  await on.jobs.unitOfWork.consume({ ...message, id: 'pay-1' }, 'billing', refuse).catch(() => {});
  expect(await textOfView('received')).toContain('for billing PermanentError: no such order');

  const { headers } = await visitor.post({}, { action: 'replay-message', id: 'pay-1', consumer: 'billing' });
  expect(await visitor.noticeOf({ headers })).toContain('on its next delivery');
  expect(await textOfView('received')).toContain('No dead letters');
});
