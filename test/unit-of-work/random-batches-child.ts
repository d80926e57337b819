import { Jobs, PermanentError, type Message, type Unit } from '../../src/index.ts';
import { openOrm, type Driver } from '../support/orm.ts';
import { Random } from '../support/property.ts';
import { aMessage, entities, Payment, sendReceipt, type Em } from './world.ts';

/** Delivers a seeded stream until every message is answered. Each run starts after the leases of the last. */
const [driver, dbName, mode, seed, run] = process.argv.slice(2) as [Driver, string, string, string, string];

const random = new Random(Number(seed));
const kinds = [...Array<string>(15).fill('good'), 'flaky', 'failing', 'permanent'];
const killerAt = random.integer(20, 100);
let pending: Array<Message & { key: string }> = [];
for (let index = 0; index < 120; index++) {
  const name = index === killerAt ? 'killer' : random.oneOf(kinds);
  pending.push({ ...aMessage({ id: String(index), name }), key: `account-${random.integer(1, 6)}` });
  if (random.chance(0.2)) pending.push(random.oneOf(pending));
}

let hours = Number(run) * 1000;
const { unitOfWork } = new Jobs<Em>({
  orm: await openOrm(driver, entities, { dbName }),
  clock: { now: () => (Date.now() + hours * 3_600_000) * 1000 },
  logger: { info() {}, warn() {}, error() {} },
  unitOfWork: { maxFailures: 2, busyWait: 0 },
});

/** The balance depends on the order of an account's messages. */
async function book({ em, stage, outbox }: Unit<Em>, messages: typeof pending): Promise<void> {
  for (const { id, name, key } of messages) {
    const account = (await em.findOne(Payment, key)) ?? new Payment(key);
    account.amount = (account.amount * 31 + Number(id)) % 1_000_003;
    await em.persist(account).flush();
    await stage(sendReceipt.create({ payment: id }));
    outbox.add(aMessage({ id, content: String(account.amount) }));

    if (name === 'killer') await new Promise(() => process.kill(process.pid, 'SIGKILL'));
    if (name === 'permanent') throw new PermanentError('planned');
    if (name === 'failing' || (name === 'flaky' && hours === 0)) throw new Error('planned');
  }
}

async function consumeSingly(): Promise<string[]> {
  const blocked = new Set<string>();
  const replies: string[] = [];
  for (const message of pending) {
    const consume = () => unitOfWork.consume(message, 'billing', unit => book(unit, [message]));
    replies.push(blocked.has(message.key) ? 'requeue' : (await consume()).reply);
    if (replies.at(-1) === 'requeue') blocked.add(message.key);
  }
  return replies;
}

async function consumeInBatches(): Promise<string[]> {
  const options = { size: random.integer(2, 12), key: ({ key }: { key: string }) => key };
  return (await unitOfWork.consumeBatch(pending, 'billing', book, options)).map(({ reply }) => reply);
}

for (; pending.length > 0; hours++) {
  const replies = await (mode === 'batches' ? consumeInBatches() : consumeSingly());
  pending = pending.filter((_, index) => replies[index] === 'requeue');
}
process.exit(0);
