import { afterEach, beforeEach, expect, test } from '@jest/globals';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { jobEntities } from '../../../src/entities/index.ts';
import { Jobs } from '../../../src/jobs.ts';
import { aMessage, ids } from '../../relay/world.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { createOrm, dbNameOf, dropOrm, forEachDriver, type TestOrm } from '../../support/orm.ts';
import { randomNumbers } from '../../support/random.ts';
import { eventually } from './support/wait.ts';

const rounds = 12;
const keys = 20;

forEachDriver(driver => {
  let orm: TestOrm;
  let jobs: Jobs;
  let folder: string;
  beforeEach(async () => {
    orm = await createOrm(driver, jobEntities, { file: true });
    jobs = new Jobs({ orm, notifications: false });
    folder = fs.mkdtempSync(path.join(os.tmpdir(), 'relays-'));
  });
  afterEach(async () => {
    await dropOrm(orm);
    fs.rmSync(folder, { recursive: true });
  });

  const start = async (): Promise<Child> => {
    const child = spawnNode('test/faults/processes/programs/relaying.ts', [
      driver,
      dbNameOf(orm),
      path.join(folder, 'arrived'),
    ]);
    await child.line('started');
    return child;
  };
  const arrived = () => fs.readFileSync(path.join(folder, 'arrived'), 'utf8').split('\n').slice(0, -1);

  test('relays that are killed at random lose no message, and keep the order of each key', async () => {
    const random = randomNumbers(5);
    const relays = await Promise.all([start(), start(), start()]);
    const added: string[] = [];

    for (let round = 0; round < rounds; round++) {
      for (let turn = 0; turn < 5; turn++) {
        await jobs.unitOfWork.execute(async ({ outbox }) => {
          for (const { id: key } of ids(keys, 'k')) {
            added.push(`${key}:${round * 5 + turn}`);
            outbox.add(aMessage({ id: added.at(-1)! }), { key });
          }
          for (const { id } of ids(keys, `free:${round}:${turn}`)) {
            added.push(id);
            outbox.add(aMessage({ id }));
          }
        });
      }
      const victim = Math.floor(random() * relays.length);
      await relays[victim]!.kill();
      relays[victim] = await start();
    }
    await eventually(async () => (await jobs.outbox.counts()).pending === 0);
    await Promise.all(relays.map(relay => relay.kill('SIGTERM')));

    const first = [...new Set(arrived())];
    expect([...first].sort()).toEqual([...added].sort());
    for (const { id: key } of ids(keys, 'k')) {
      const turns = first.filter(id => id.startsWith(`${key}:`)).map(id => Number(id.split(':')[1]));
      expect(turns).toEqual(Array.from({ length: rounds * 5 }, (_, turn) => turn));
    }
  }, 180_000);

  test('a message that kills its process ends up in review, and the others are sent', async () => {
    await jobs.unitOfWork.execute(async ({ outbox }) => {
      ids(200).forEach(({ id }) => outbox.add(aMessage({ id, name: id === 'm-77' ? 'poison' : 'order.placed' })));
    });

    const isOver = eventually(async () => (await jobs.outbox.counts()).pending === 0, 170_000);
    for (let isDone = false; !isDone;) {
      const relay = await start().catch(() => null);
      isDone = (await Promise.race([isOver.then(() => true), relay?.exited.then(() => false)])) ?? false;
      await relay?.kill('SIGTERM');
    }

    const { messages } = await jobs.outbox.list();
    expect(messages).toMatchObject([{ id: 'm-77', stopCode: 'failures_exhausted', mayHaveArrived: true }]);
    expect(new Set(arrived()).size).toBe(199);
  }, 180_000);
});
