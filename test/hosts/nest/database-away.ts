import { NestFactory } from '@nestjs/core';
import { Jobs } from 'mikro-orm-jobs';
import { JobsHealth } from 'mikro-orm-jobs/nestjs';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import { startsWithoutDatabase } from './version.js';
import { appModule, Billing, ofDatabase } from './shop.js';

/** An application that starts before its database runs its jobs once the database is up. */
export async function checkDatabaseAway(): Promise<void> {
  const url = new URL(ofDatabase.clientUrl);
  const { server, sockets } = openWayTo(url);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await new Promise(resolve => server.close(resolve));

  const throughIt = Object.assign(new URL(url), { hostname: '127.0.0.1', port }).href;
  const options = { logger: false, abortOnError: false } as const;
  const starting = NestFactory.createApplicationContext(appModule('last', undefined, throughIt), options);
  if (!startsWithoutDatabase) {
    return assert.rejects(starting);
  }

  const app = await starting;
  assert.deepEqual(await app.get(JobsHealth).check('jobs'), {
    jobs: { status: 'down', problem: 'the database is unavailable' },
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  await app.get(Billing).place('order-2');
  assert.equal((await app.get(Jobs).wait('order-2:ship', { timeout: '30s' })).state, 'succeeded');
  await app.close();
  server.close();
  sockets.forEach(socket => socket.destroy());
}

function openWayTo({ hostname, port }: URL): { server: Server; sockets: Socket[] } {
  const sockets: Socket[] = [];
  const server = createServer(near => {
    const far = connect(Number(port), hostname);
    for (const socket of [near, far]) socket.on('error', () => [near, far].forEach(end => end.destroy()));
    near.pipe(far).pipe(near);
    sockets.push(near, far);
  });

  return { server, sockets };
}
