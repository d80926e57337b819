import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { assertSupported } from '../../src/adapter/sql/mysql/setup.ts';
import { systemClock } from '../../src/core/basics/clock.ts';
import { defineJob, UnsupportedDatabaseError } from '../../src/index.ts';
import { entities, World } from '../executor/support/world.ts';
import { closeOrm, dbNameOf, drivers, isMysql, mikroOrmMajor, openOrm } from '../support/orm.ts';

const echo = defineJob<{ text: string }>()({ name: 'echo' });
const awkward = String.raw`'; select 1 -- \' \\' "a" || ? ?? :name é😀` + '\n\t\x1a\\';

describe.each(drivers.filter(isMysql))('on %s', driver => {
  let world: World;
  let other: World;
  beforeAll(async () => void (world = await World.open(driver)));
  afterEach(() => closeOrm(other.orm));
  afterAll(() => world.close());

  const usesMysql2 = driver === 'mysql' || mikroOrmMajor === 7;
  /** Opens an ORM whose only connection has run the statement. */
  const connect = async (statement: string, options?: object) => {
    const driverOptions = options && mikroOrmMajor === 6 ? { connection: options } : (options ?? {});
    const orm = await openOrm(driver, entities, {
      dbName: dbNameOf(world.orm),
      pool: { min: 0, max: 1 },
      driverOptions,
    });
    await orm.em.execute(statement);
    other = new World(driver, orm, systemClock);
  };

  const supported: Array<[title: string, statement: string, options?: object]> = [
    ['the defaults', 'do 1'],
    ['no SQL mode', `set sql_mode = ''`],
    ['NO_BACKSLASH_ESCAPES', `set sql_mode = 'NO_BACKSLASH_ESCAPES'`],
    ['ANSI', `set sql_mode = 'ANSI,TRADITIONAL,ONLY_FULL_GROUP_BY,PAD_CHAR_TO_FULL_LENGTH'`],
    ['another collation', 'set names utf8mb4 collate utf8mb4_turkish_ci'],
    [
      'other driver options',
      'do 1',
      { ...(usesMysql2 ? { flags: ['-FOUND_ROWS'] } : { foundRows: false }), namedPlaceholders: true },
    ],
  ];
  test.each(supported)('text is stored and found unchanged with %s', async (title, ...[statement, options]) => {
    await connect(statement, options);
    const text = awkward.repeat(2000);
    const key = { id: title.replaceAll(' ', '-'), scope: awkward.replace(/\p{Cc}/gu, '') };
    const failing = { ...key, id: `${key.id}-fails` };
    const seen: string[] = [];
    const handler = other.jobs.handler(echo, job => {
      seen.push(job.payload.text);
      if (job.id === failing.id) throw new Error(awkward);
      return key.scope;
    });

    await other.orm.em.fork().transactional(em => other.jobs.stage(em, echo.create({ text }, key)));
    await other.jobs.submit(echo.create({ text }, { ...failing, maxAttempts: 1 }));
    await other.executor([handler]).runUntilIdle();

    expect(seen).toEqual([text, text]);
    expect(await world.jobs.scope(key.scope).get(key.id)).toMatchObject({ state: 'succeeded', resultRef: key.scope });
    expect(await other.jobs.scope(key.scope).get(failing.id)).toMatchObject({ state: 'failed' });
    const errors = await world.orm.em.execute('select error from durable_job_attempt where job_id = ?', [failing.id]);
    expect(errors).toEqual([{ error: expect.stringContaining(awkward.split('\n')[0]!) }]);
  });

  const refused: Array<[setting: string, statement: string, options?: object]> = [
    ['autocommit', 'set autocommit = 0'],
    ['sql_mode', `set sql_mode = 'HIGH_NOT_PRECEDENCE'`],
    ['charset', 'set names utf8mb3'],
    ['charset', 'set character_set_results = latin1'],
    ['driverOptions', 'do 1', { bigNumberStrings: true }],
    ...(usesMysql2 ? [['charset', 'do 1', { charset: 'latin1_swedish_ci' }] as [string, string, object]] : []),
  ];
  test.each(refused)('an unsafe %s is refused before any write (%s)', async (setting, ...[statement, options]) => {
    await connect(statement, options);
    const job = echo.create({ text: awkward }, { id: 'refused' });
    const calls = [
      () => other.executor([other.jobs.handler(echo, () => {})]).start(),
      () => other.jobs.submit(job),
      () => other.orm.em.fork().transactional(em => other.jobs.stage(em, job)),
    ];

    for (const call of calls) {
      await expect(call()).rejects.toMatchObject({ code: 'UNSUPPORTED_DATABASE', setting });
    }
    expect(await world.jobs.get('refused')).toBeNull();
  });
});

describe('the check of a server', () => {
  const fine = {
    version: '8.4.0',
    sql_mode: '',
    autocommit: 1,
    big_number: 1,
    binlog_format: 'ROW',
    sent: 'C3A9F09F9880',
    received: 'é😀',
    charset: 'utf8mb4',
  };

  test.each(['8.0.28', '8.0.39-log', '8.4.2', '9.1.0-commercial', '10.11.6-MariaDB-log', '11.4.2-MariaDB'])(
    'accepts %s',
    version => {
      expect(() => assertSupported({ ...fine, version })).not.toThrow();
    },
  );

  test.each([
    { version: '5.7.44-log' },
    { version: '8.0.27-log' },
    { version: '10.6.18-MariaDB' },
    { binlog_format: 'STATEMENT' },
  ])('refuses %j', found => {
    expect(() => assertSupported({ ...fine, ...found })).toThrow(UnsupportedDatabaseError);
    expect(() => assertSupported({ ...fine, ...found })).toThrow(Object.values(found)[0]);
  });
});
