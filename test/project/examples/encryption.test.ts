import { beforeEach, describe, expect, test } from '@jest/globals';
import { randomBytes, randomUUID } from 'node:crypto';
import { z } from 'zod';
import {
  defineJob,
  JobIdentityConflictError,
  PermanentError,
  type JobDefinition,
  type Jobs,
} from '../../../src/index.ts';
import { buildRecipe } from '../docs/support/recipe-files.ts';
import { addFilter } from '../../features/steps/board-model.ts';
import { forEachDriver } from '../../support/orm.ts';
import { recipeApp } from './recipe-app.ts';

type Payout = { payoutId: string; account: string };
type Keyring = (
  secrets: object,
  currentId: string,
) => {
  encrypt: (value: unknown, context: string) => string;
  decrypt: (encrypted: string, context: string) => unknown;
};

interface Deployment {
  sendPayout: JobDefinition<Payout, Payout>;
  createPayout(payoutId: string, account: object): ReturnType<Deployment['sendPayout']['create']>;
  payoutHandler(jobs: Jobs, pay: (payoutId: string, account: object) => unknown): ReturnType<Jobs['handler']>;
}

const load = buildRecipe('docs/encryption.md');
const { keyring } = await load<{ keyring: Keyring }>('keyring.js');
const { isKeyInUse } = await load<{ isKeyInUse: (em: unknown, keyId: string) => Promise<boolean> }>('key-usage.js');

const [k1, k2] = [randomBytes(32).toString('base64'), randomBytes(32).toString('base64')];
const { encrypt, decrypt } = keyring({ k1 }, 'k1');
const account = { holder: 'Tea & Café Ltd', iban: 'DE00123456780000000000' };
const payload = { payoutId: 'p1', account: encrypt(account, 'payout:p1') };
const original = await deploy({ k1 }, 'k1');
const rotated = await deploy({ k1, k2 }, 'k2');

describe('the keyring', () => {
  test.each([[null], [''], ['\0\ud800🍵'], [{ list: [1, true] }]])('round-trips %j', value => {
    expect(decrypt(encrypt(value, 'a'), 'a')).toEqual(value);
  });

  test('uses another IV for another value or context', () => {
    const encrypted = [encrypt(12, 'a'), encrypt(13, 'a'), encrypt(12, 'b'), encrypt(2, 'a1')];

    expect(new Set(encrypted.map(each => bytesOf(each).toString('hex', 0, 12))).size).toBe(4);
  });

  test('refuses a ciphertext that is changed or cut at any byte', () => {
    const bytes = bytesOf(payload.account);

    for (const [index, byte] of bytes.entries()) {
      for (const damaged of [Buffer.from(bytes).fill(byte ^ 1, index, index + 1), bytes.subarray(0, index)]) {
        expect(() => decrypt(`enc.k1.${damaged.toString('base64url')}`, 'payout:p1')).toThrow(
          /authenticat|not encrypted/,
        );
      }
    }
  });

  test('refuses a wrong configuration at once', () => {
    expect(() => keyring({ k1 }, 'k2')).toThrow('Unknown encryption key k2');
    expect(() => keyring({ k1: 'password' }, 'k1')).toThrow('32 bytes');
    expect(() => keyring({ 'k.1': k1 }, 'k.1')).toThrow('key id');
  });
});

test('the error for malformed keys quotes no part of them', async () => {
  for (const keys of [k1, `k1=${k1}`, `${k1}:k1`, `{"k1":${k1}}`]) {
    await expect(deploy(keys, 'k1')).rejects.toMatchObject({ message: expect.not.stringContaining(k1.slice(0, 6)) });
  }
});

test('an invalid or unencrypted account is refused before it is enqueued', () => {
  expect(() => original.createPayout('p1', {})).toThrow('iban');
  expect(() => original.sendPayout.create({ ...payload, account: account.iban })).toThrow('schema');
  expect(() => original.sendPayout.create({ ...payload, ...account })).toThrow('schema');
});

test('a payload holds just under 750,000 bytes', () => {
  const create = (bytes: number) => original.createPayout('p1', { holder: 'x'.repeat(bytes), iban: '' });

  expect(() => create(749_000)).not.toThrow();
  expect(() => create(750_000)).toThrow('1,000,000 bytes');
});

forEachDriver(driver => {
  const app = recipeApp(driver);
  let paid: object[];
  beforeEach(() => {
    paid = [];
  });

  const runHandlers = (...handlers: Array<ReturnType<Jobs['handler']>>) =>
    app.jobs.executor({ handlers }).runUntilIdle();
  const run = (deployment: Deployment) => runHandlers(deployment.payoutHandler(app.jobs, (_, to) => paid.push(to)));

  test('the handler gets the account, which is in no table and no log', async () => {
    await app.jobs.submit(original.createPayout('p1', account));

    await run(original);

    const tables = ['durable_job', 'durable_job_attempt'];
    const rows = await Promise.all(tables.map(table => app.orm.em.execute(`select * from ${table}`)));
    expect(paid).toEqual([account]);
    expect(JSON.stringify(rows)).toContain(payload.account);
    expect(JSON.stringify([rows, app.log.entries])).not.toContain(account.iban);
  });

  test('a repeated request is idempotent, but conflicts with another account or key', async () => {
    await app.jobs.submit(original.createPayout('p1', account));
    const prepared = await deploy({ k1, k2 }, 'k1');

    expect(await app.jobs.submit(prepared.createPayout('p1', account))).toMatchObject({ created: false });
    for (const other of [
      original.createPayout('p1', { ...account, iban: 'FR' }),
      rotated.createPayout('p1', account),
    ]) {
      await expect(app.jobs.submit(other)).rejects.toThrow(JobIdentityConflictError);
    }
    expect(await app.jobs.get(rotated.sendPayout, 'p1:send')).toMatchObject({ payload });
  });

  test('a dedupe key holds across a rotation', async () => {
    const options = { dedupe: { key: 'p1' } };
    const again = { ...payload, account: keyring({ k2 }, 'k2').encrypt(account, 'payout:p1') };
    await app.jobs.submit(original.sendPayout.create(payload, options));

    expect(await app.jobs.submit(rotated.sendPayout.create(again, options))).toMatchObject({ created: false });
  });

  test("an account that was copied into another payout isn't paid", async () => {
    await app.jobs.submit(original.sendPayout.create({ ...payload, payoutId: 'p2' }, { id: 'a' }));

    await run(original);

    expect(paid).toEqual([]);
    expect(await app.jobs.get('a')).toMatchObject({ lastErrorMessage: expect.stringContaining('authenticate') });
  });

  test.each([
    ['missing', { k2 }],
    ['wrong', { k1: k2, k2 }],
  ])('a job whose old key is %s is retried, and runs once the key is back', async (_, keys) => {
    await app.jobs.submit([original.createPayout('p1', account), rotated.createPayout('p2', account)]);

    await run(await deploy(keys, 'k2'));
    app.clock.advance(3000);
    await run(rotated);

    expect(paid).toEqual([account, account]);
    expect(await app.jobs.get('p1:send')).toMatchObject({ state: 'succeeded', attemptCount: 2 });
  });

  test('a schema that decrypts refuses the payload if the key is missing', async () => {
    const schema = z.object({ account: z.string().transform(text => decrypt(text, 'payout:p1')) });
    await app.jobs.submit(rotated.createPayout('p1', account));

    await runHandlers(app.jobs.handler(defineJob({ name: 'payout.send', schema }), () => {}));

    expect(await app.jobs.get('p1:send')).toMatchObject({ state: 'queued', failureReason: 'payload_invalid' });
  });

  test("a failure job, its copy and a schedule's job can decrypt the payload", async () => {
    const failing = defineJob<Payout>()({ name: 'failing', onFailure: original.sendPayout });
    await app.jobs.submit(failing.create(payload));
    await runHandlers(app.jobs.handler(failing, () => Promise.reject(new PermanentError('refused'))));
    await run(rotated);

    const { jobs: succeeded } = await app.jobs.admin.list({ states: ['succeeded'] });
    await app.jobs.runAgain(succeeded[0]!.id);
    await app.jobs.recurring.upsert('rent', { cron: '@monthly', job: original.createPayout('p2', account) });
    await app.jobs.recurring.runNow('rent');
    await run(rotated);

    expect(paid).toEqual([account, account, account]);
  });

  test('a key is in use while a job, a repair or a schedule has it, whatever the global filters', async () => {
    const em = app.orm.em.fork();
    addFilter(em, 'tenant', { scope: 'acme' });
    const usage = () => Promise.all(['k1', 'k2'].map(id => isKeyInUse(em, id)));

    await app.jobs.submit(original.createPayout('p1', account));
    expect(await usage()).toEqual([true, false]);

    await app.jobs.repair('p1:send', { repaired: rotated.createPayout('p1', account) });
    await run(rotated);
    expect(await usage()).toEqual([true, true]);

    await app.jobs.scope('').purge({}, { limit: 'all' });
    await app.jobs.recurring.upsert('rent', { cron: '@monthly', job: original.createPayout('p2', account) });
    expect(await usage()).toEqual([true, false]);

    await app.jobs.recurring.upsert('rent', { cron: '@monthly', job: rotated.createPayout('p2', account) });
    expect(await usage()).toEqual([false, true]);
  });
});

/** Loads the page's first sample anew, as a process with these keys would. */
function deploy(keys: object | string, currentId: string): Promise<Deployment> {
  const entries = typeof keys === 'string' ? [keys] : Object.entries(keys).map(entry => entry.join(':'));
  Object.assign(process.env, { PAYLOAD_KEYS: entries.join(','), PAYLOAD_KEY_ID: currentId });

  return load(`payout.js?${randomUUID()}`);
}

function bytesOf(encrypted: string): Buffer {
  return Buffer.from(encrypted.split('.')[2]!, 'base64url');
}
