import fs from 'node:fs';
import path from 'node:path';
import pg from 'pg';
import { NatsServer } from '../../test/brokers/support/nats-server.ts';
import { PgBouncer } from '../../test/poolers/support/pgbouncer.ts';
import { inFreshDatabase, run } from '../database/databases.mjs';
import { startDelayProxy } from '../database/delay-proxy.mjs';
import { inFreshMysql } from '../database/mysql.mjs';
import { hasRedis, inFreshRedis } from '../database/redis.mjs';
import { startServer } from '../database/server.mjs';
import { hasKafka, openTopic } from '../messaging/kafka-topic.mjs';

/** Producers and workers log in as different roles, so that `pg_stat_statements` tells their statements apart. */
const roles = ['producer', 'worker'];
const createPurchase = `
  create table purchase (
    id serial primary key, customer text not null, total double precision not null, created_at timestamptz not null
  )`;

export const hasNats = NatsServer.find() !== null;

export async function startCountingServer() {
  const server = await startServer({
    max_connections: '300',
    // Each cell decides when statistics are gathered, and no checkpoint adds full-page writes, so that counts repeat.
    autovacuum: 'off',
    checkpoint_timeout: '1h',
    shared_preload_libraries: 'pg_stat_statements',
  });
  await run(server.url, 'postgres', ...roles.map(role => `create role ${role} superuser login`));
  await run(server.url, 'template1', 'create extension pg_stat_statements', createPurchase);

  return server;
}

/** Whether the programs that a variant needs are installed. */
export function isAvailable({ database, isPooled, needsNats, needsKafka }) {
  if (needsKafka) return hasKafka();
  return (database !== 'redis' || hasRedis) && (!isPooled || PgBouncer.isInstalled) && (!needsNats || hasNats);
}

/**
 * Calls `work` with an empty database: `addressOf(role)` says how a process connects, `pid` is the server's process, and on
 * PostgreSQL `sql` and `connect` give direct access that isn't counted.
 */
export function withDatabase(server, shape, work) {
  const openers = {
    postgresql: withPostgresql,
    mysql: withMysql,
    mariadb: withMysql,
    sqlite: withSqlite,
    redis: withRedis,
  };
  return openers[shape.database](server, shape, work);
}

function withPostgresql(server, { rttMs, isPooled, needsNats, needsKafka, partitions, brokerRttMs }, work) {
  return inFreshDatabase(server.url, 'bench', async url => {
    const cleanUps = [];
    const connect = async () => {
      const client = new pg.Client({ connectionString: url });
      await client.connect();
      cleanUps.push(() => client.end());
      return client;
    };
    const addresses = {};

    try {
      const nats = needsNats ? await NatsServer.start(NatsServer.find()) : undefined;
      if (nats) cleanUps.push(() => nats.stop());
      const topic = needsKafka ? await openTopic(partitions ?? 2, brokerRttMs) : undefined;
      if (topic) cleanUps.push(() => topic.close());
      const brokers = { natsUrl: nats?.url, kafkaAddress: topic?.address };
      for (const role of roles) {
        const direct = Object.assign(new URL(url), { username: role }).href;
        const proxy = isPooled ? await PgBouncer.start(direct) : rttMs && (await startDelayProxy(direct, rttMs));
        if (proxy) cleanUps.push(() => proxy.stop());
        addresses[role] = { url: proxy?.url ?? direct, ...brokers, ...(isPooled && { listenUrl: direct }) };
      }
      const client = await connect();
      const sql = async (text, values) => (await client.query(text, values)).rows;
      await sql('checkpoint');

      return await work({ addressOf: role => addresses[role], directUrl: url, pid: server.pid, sql, connect, topic });
    } finally {
      await Promise.all(cleanUps.map(cleanUp => cleanUp()));
    }
  });
}

function withMysql(server, { database }, work) {
  return inFreshMysql(database, server.folder, ({ url, pid }) => work({ addressOf: () => ({ url }), pid }));
}

async function withSqlite(server, _, work) {
  const folder = fs.mkdtempSync(path.join(server.folder, 'sqlite-'));

  try {
    return await work({ addressOf: () => ({ file: path.join(folder, 'bench.db') }) });
  } finally {
    fs.rmSync(folder, { recursive: true });
  }
}

function withRedis(server, _, work) {
  return inFreshRedis(server.folder, ({ port, pid }) => work({ addressOf: () => ({ redisPort: port }), pid }));
}
