// The watch first sees a connection at second 1, so its questions come at seconds 31 and 61.
import { beforeEach, describe, expect, test } from '@jest/globals';
import type { Holder } from '../../../src/adapter/silence/watched-pool.ts';
import { WatchedCalls } from '../../../src/adapter/silence/watched-calls.ts';
import { forSeeds } from '../../support/property.ts';
import { ModelPool, type Connection, type ServerState } from './support/model-pool.ts';

let pool: ModelPool;
beforeEach(() => void (pool = new ModelPool()));

describe('a lost connection', () => {
  test.each(['library', 'transaction'] as const)('of a %s is closed at the second no', async holder => {
    const lost = pool.add(holder);

    await pool.pass(100);

    expect(pool.questions).toEqual([31, 61]);
    expect(lost).toMatchObject({ sessionEndedAt: 61, closedAt: 61, error: { code: 'ETIMEDOUT' } });
    expect(pool.log.entries).toMatchObject([
      { level: 'error', event: 'connections_closed', reason: 'not_working', connections: 1, endedSessions: 1 },
    ]);
  });

  test.each([
    [800_000, 131],
    [80_000_000, 631],
  ])(
    'with a statement of %i bytes, which may still be uploading, is first asked about at second %i',
    async (bytes, second) => {
      const lost = pool.add('library', { bytes });

      await pool.pass(second + 30);

      expect(pool.questions).toEqual([second, second + 10]);
      expect(lost.closedAt).toBe(second + 10);
    },
  );

  test('delays no shutdown by the size of its statement', async () => {
    const lost = pool.add('library', { bytes: 80_000_000 });
    pool.beginStop();

    await pool.pass(40);

    expect(lost.closedAt).toBeDefined();
  });

  test('is a problem from the first no until it is closed', async () => {
    const changes: Array<[number, boolean]> = [];
    pool.report.subscribe(() => changes.push([pool.ticks.now, pool.hasProblem]));
    pool.add('transaction');

    await pool.pass(100);

    expect(changes).toEqual([
      [32, true],
      [62, false],
    ]);
  });

  test('takes the idle connections along that have been as quiet, at the first no', async () => {
    const [quiet, used, paused] = [pool.addIdle(), pool.addIdle(), pool.add('transaction', { awaits: null })];
    pool.add('library');

    await pool.pass(31, () => pool.ticks.now === 20 && used.read++);

    expect([quiet.closedAt, used.closedAt, paused.closedAt]).toEqual([31, undefined, undefined]);
  });

  test('speeds up the questions about those that waited for its locks', async () => {
    pool.add('transaction');
    const waiter = pool.add('transaction', { verdict: 'working' });
    await pool.pass(61);

    waiter.verdict = 'not_working';
    await pool.pass(10);

    expect(waiter.closedAt).toBe(65);
    expect(pool.logged).toEqual(['connections_closed not_working']);
  });

  test('is given the time since the first no, as the least age of its statement behind a pooler', async () => {
    pool.add('library');
    await pool.pass(40);

    pool.beginStop();
    await pool.pass(1);

    expect(pool.windows).toEqual([29, 9]);
  });

  test('stays open if its answer arrives while the session is being ended', async () => {
    const late = pool.add('library');
    pool.onEnd = () => void late.read++;

    await pool.pass(62);

    expect([late.closedAt, pool.logged]).toEqual([undefined, ['connections_closed not_working']]);
  });

  test("keeps its session if its answer arrives while another one's is being ended", async () => {
    const [, late] = [pool.add('library'), pool.add('library')];
    pool.onEnd = () => void late.read++;

    await pool.pass(62);

    expect([late.sessionEndedAt, late.closedAt]).toEqual([undefined, undefined]);
  });

  test("stays open while its session can't be ended, until a shutdown", async () => {
    const error = new Error('permission denied');
    const lost = pool.add('library');
    pool.onEnd = () => Promise.reject(error);

    await pool.pass(300);
    expect([lost.closedAt, pool.hasProblem]).toEqual([undefined, true]);
    expect(pool.log.entries).toMatchObject([{ event: 'database_silent', reason: 'session_kept', error }]);

    pool.beginStop();
    await pool.pass(3);
    expect(lost.closedAt).toBeDefined();
  });

  test('is closed by a later question if the server falls silent while its session is being ended', async () => {
    const [lost, next] = [pool.add('library'), pool.add('library')];
    pool.onEnd = connection => (connection === lost ? new Promise(() => {}) : undefined);
    await pool.pass(80);
    expect(next.sessionEndedAt).toBeUndefined();

    pool.onEnd = () => {};
    await pool.pass(30);

    expect([lost.closedAt, pool.openQuestions]).toEqual([101, 0]);
  });
});

describe('a connection that may be working', () => {
  test('stays open without a word for as long as the server works on it', async () => {
    const [slow, idle] = [pool.add('library', { verdict: 'working' }), pool.addIdle()];

    await pool.pass(600);

    expect([slow.closedAt, idle.closedAt, pool.logged, pool.hasProblem]).toEqual([undefined, undefined, [], false]);
    expect(pool.questions).toHaveLength(19);
  });

  test.each(['read', 'sent'] as const)('is not asked about while its %s bytes increase', async counter => {
    const busy = pool.add('library');

    await pool.pass(200, () => pool.ticks.now % 29 === 0 && busy[counter]++);

    expect(pool.questions).toEqual([]);
  });

  test('is not asked about while it awaits nothing, and its silence begins when it does', async () => {
    const stream = pool.add('transaction', { awaits: null });
    await pool.pass(100);

    stream.awaits = 'answer';
    await pool.pass(31);

    expect(pool.questions).toEqual([131]);
  });

  test.each([
    ['a yes', (connection: Connection) => void (connection.verdict = 'working')],
    ['no verdict', (connection: Connection) => void (connection.verdict = 'unknown')],
    ['a byte', (connection: Connection) => void connection.read++],
  ])('needs two new noes after %s', async (_, interrupt) => {
    const connection = pool.add('library');
    await pool.pass(59);
    interrupt(connection);
    await pool.pass(2);

    [connection.verdict, pool.server] = ['not_working', 'answering'];
    await pool.pass(100);

    expect(connection.closedAt).toBeGreaterThanOrEqual(120);
  });

  test('needs two new noes after a failed question, which then follow within ten seconds', async () => {
    const connection = pool.add('library');
    await pool.pass(59);
    pool.server = 'refusing';
    await pool.pass(2);

    pool.server = 'answering';
    await pool.pass(100);

    expect([pool.questions, connection.closedAt]).toEqual([[31, 61, 91, 101], 101]);
  });

  test('stays open if its driver hides the traffic, even during a shutdown', async () => {
    const opaque = [pool.add('library', { isOpaque: true }), pool.add('abandoned', { isOpaque: true })];
    await pool.pass(100);

    [pool.isEnding, pool.server] = [true, 'silent'];
    await pool.pass(100);

    expect(opaque.map(({ closedAt }) => closedAt)).toEqual([undefined, undefined]);
    expect(pool.logged).toEqual(['database_silent no_verdict']);
  });
});

describe('without a verdict', () => {
  test.each(['answering', 'silent', 'slow', 'refusing', 'down'] as const)(
    'from a server that is %s, the watch warns once and waits',
    async server => {
      const [unknown, idle] = [pool.add('library', { verdict: 'unknown' }), pool.addIdle()];
      pool.server = server;

      await pool.pass(600);

      expect([unknown.closedAt, idle.closedAt, pool.hasProblem]).toEqual([undefined, undefined, true]);
      expect(pool.logged).toEqual(['database_silent no_verdict']);
    },
  );

  test("a handler's long statement is no problem for health()", async () => {
    pool.add('transaction', { verdict: 'unknown' });

    await pool.pass(100);

    expect([pool.logged, pool.hasProblem]).toEqual([['database_silent no_verdict'], false]);
  });

  test('new silent statements add one warning a minute', async () => {
    await pool.pass(630, () => pool.add('library', { verdict: 'unknown' }));

    expect(pool.logged).toHaveLength(10);
  });

  test("a call on a pool that can't be reached is reported until it ends", async () => {
    let end = () => {};
    const call = new WatchedCalls(pool.report).track(new Promise<void>(resolve => (end = resolve)));
    await pool.pass(100);
    expect([pool.logged, pool.hasProblem]).toEqual([['database_silent no_verdict'], true]);

    end();
    await call;
    await pool.pass(1);

    expect([pool.hasProblem, pool.ticks.isRunning]).toEqual([false, false]);
  });
});

describe("a handler's statement outside a transaction", () => {
  test('is never the first evidence', async () => {
    const [read, other, idle] = [pool.add('handler'), pool.add('handler'), pool.addIdle()];

    await pool.pass(600);

    expect([read.closedAt, other.closedAt, idle.closedAt]).toEqual([undefined, undefined, undefined]);
    expect([read.sessionEndedAt, pool.logged, pool.hasProblem]).toEqual([undefined, ['database_silent handler'], true]);
  });

  test.each(['library', 'transaction'] as const)('is closed once a %s has proved lost', async holder => {
    const read = pool.add('handler');
    await pool.pass(100);

    const evidence = pool.add(holder);
    await pool.pass(70);

    expect(read.closedAt! - evidence.closedAt!).toBe(2);
  });

  test('stays open if its connection has worked since that loss', async () => {
    pool.add('library');
    await pool.pass(40);

    const read = pool.add('handler');
    await pool.pass(600);

    expect(read.closedAt).toBeUndefined();
  });

  test("is closed once its handler is abandoned, but proves nothing about another's", async () => {
    const [abandoned, read] = [pool.add('abandoned'), pool.add('handler')];

    await pool.pass(600);

    expect([abandoned.closedAt, read.closedAt]).toEqual([61, undefined]);
  });

  test('of an abandoned handler needs no verdict, but stays open while the server works on it', async () => {
    const [unknown, working] = (['unknown', 'working'] as const).map(verdict => pool.add('abandoned', { verdict }));

    await pool.pass(600);

    expect([unknown!.closedAt, unknown!.sessionEndedAt, working!.closedAt]).toEqual([61, undefined, undefined]);
    expect(pool.logged).toContain('connections_closed abandoned');
  });
});

describe("the application's connection", () => {
  test('stays open beside a lost one of the library, and is reported', async () => {
    const own = pool.add('application');
    pool.add('library');

    await pool.pass(600);

    expect([own.closedAt, own.sessionEndedAt, pool.hasProblem]).toEqual([undefined, undefined, false]);
    expect(pool.logged.sort()).toEqual(['connections_closed not_working', 'database_silent application']);
  });

  test('stays open if the application has checked it out during the question', async () => {
    const reused = pool.add('library');
    pool.onEnd = () => void (reused.holder = 'application');

    await pool.pass(100);

    expect(reused.closedAt).toBeUndefined();
  });

  test.each(['not_working', 'unknown'] as const)(
    'with the verdict %s is a problem while the library gets no connection',
    async verdict => {
      pool.add('application', { verdict });
      pool.watch.checkoutBegan();
      await pool.pass(32);
      expect([pool.logged, pool.hasProblem]).toEqual([['database_silent application'], true]);

      pool.watch.checkoutEnded();
      await pool.pass(1);

      expect(pool.hasProblem).toBe(false);
    },
  );

  test('without a verdict is not reported while the library is served', async () => {
    pool.add('application', { verdict: 'unknown' });
    pool.watch.checkoutBegan();

    await pool.pass(200, () => pool.ticks.now % 20 === 0 && pool.addIdle());

    expect([pool.logged, pool.hasProblem]).toEqual([[], false]);
  });
});

describe('a login that later ones have overtaken twice', () => {
  const login = { awaits: 'login', read: 0, verdict: 'working' } as const;

  test("is closed if the library has waited for a connection, and proves nothing about a handler's read", async () => {
    const [pending, read] = [pool.add('application', login), pool.add('handler')];
    pool.watch.checkoutBegan();
    await pool.pass(1);
    pool.watch.checkoutEnded();

    await pool.pass(200);

    expect([pending.closedAt, pending.sessionEndedAt, read.closedAt]).toEqual([61, undefined, undefined]);
  });

  test("is otherwise the application's", async () => {
    const pending = pool.add('application', login);

    await pool.pass(200);

    expect(pending.closedAt).toBeUndefined();
  });
});

describe('a shutdown', () => {
  test('asks the second question after two seconds', async () => {
    const lost = pool.add('library');
    pool.beginStop();

    await pool.pass(45);

    expect(lost.closedAt).toBe(33);
  });

  test("doesn't wait anew for a statement that is sent late on a quiet connection", async () => {
    const late = pool.add('transaction', { awaits: null });
    pool.beginStop();
    await pool.pass(20);

    late.awaits = 'answer';
    await pool.pass(25);

    expect(late.closedAt).toBe(33);
  });

  test("closes a handler's statement without evidence only once the pool is closing, and after 30 s", async () => {
    const [old, unknown] = [pool.add('handler'), pool.add('handler', { verdict: 'unknown' })];
    pool.beginStop();
    await pool.pass(100);

    const young = pool.add('handler');
    pool.isEnding = true;
    await pool.pass(25);

    expect([old.closedAt, unknown.closedAt, young.closedAt]).toEqual([101, undefined, undefined]);
  });

  test('that has ended hurries no longer', async () => {
    const lost = pool.add('library');
    await pool.beginStop()();

    await pool.pass(100);

    expect(lost.closedAt).toBe(61);
  });

  test('asks the first question after two seconds once the pool is closing', async () => {
    const lost = pool.add('library');
    pool.isEnding = true;

    await pool.pass(45);

    expect(lost.closedAt).toBe(5);
  });

  test("stops waiting for a silent server to end a given-up handler's session, whenever the ORM closes", async () => {
    const hangsAt = [];
    for (let second = 0; second <= 40; second++) {
      pool = new ModelPool();
      pool.add('transaction', { isGivenUp: true });
      pool.server = 'silent';
      pool.beginStop();
      await pool.pass(second);

      pool.isEnding = true;
      await pool.pass(10);
      if (await Promise.race([pool.report.sessionsEnded, Promise.resolve('pending')])) hangsAt.push(second);
    }

    expect(hangsAt).toEqual([]);
  });

  test("doesn't warn of a statement that has only just begun", async () => {
    pool.add('library', { verdict: 'unknown' });
    pool.isEnding = true;

    await pool.pass(25);

    expect(pool.logged).toEqual([]);
  });

  test.each<[ServerState, number | undefined, number | undefined]>([
    ['silent', 37, 7],
    ['slow', undefined, 31],
    ['down', undefined, 31],
    ['refusing', undefined, undefined],
  ])('with a server that is %s gives up at second %s of a stop, and %s of a close', async (server, ...expected) => {
    const closedAt = [];
    for (const isClosing of [false, true]) {
      pool = Object.assign(new ModelPool(), { server, isEnding: isClosing });
      const [waiting, own] = [pool.add('transaction'), pool.add('application')];
      pool.beginStop();
      await pool.pass(200);

      closedAt.push(waiting.closedAt);
      expect(own.closedAt).toBeUndefined();
    }

    expect(closedAt).toEqual(expected);
  });

  test('closes later statements and idle connections at once, with one log entry', async () => {
    const [idle] = [pool.addIdle(), pool.add('library')];
    pool.server = 'silent';
    pool.beginStop();
    const givenUp = pool.report.whenGivenUp().then(() => pool.ticks.now);
    await pool.pass(40);

    const retry = pool.add('library', { read: 0 });
    await pool.pass(1);

    expect([idle.closedAt, await givenUp, retry.closedAt]).toEqual([37, 37, 41]);
    expect(pool.logged).toEqual(['database_silent no_verdict', 'connections_closed unreachable']);
  });

  test('closes nothing without proof while another connection gets answers', async () => {
    const [waiting, healthy] = [pool.add('transaction'), pool.addIdle()];
    pool.server = 'silent';
    pool.beginStop();

    await pool.pass(300, () => pool.ticks.now % 25 === 0 && healthy.read++);

    expect(waiting.closedAt).toBeUndefined();
  });

  test('forgets a failed question once a later one is answered', async () => {
    const slow = pool.add('transaction', { verdict: 'working' });
    pool.server = 'silent';
    await pool.pass(45);
    pool.server = 'answering';
    await pool.pass(30);

    pool.beginStop();
    await pool.pass(100);

    expect(slow.closedAt).toBeUndefined();
  });

  test('gives a statement on a quiet connection ten seconds before the first question', async () => {
    const late = pool.add('transaction', { awaits: null });
    pool.beginStop();
    await pool.pass(100);

    late.awaits = 'answer';
    await pool.pass(12);

    expect([pool.questions, pool.windows]).toEqual([[111], [9]]);
  });

  test('forgets a failed question once an answer has arrived', async () => {
    const slow = pool.add('transaction', { verdict: 'working' });
    pool.server = 'silent';
    await pool.pass(45);
    pool.server = 'answering';
    slow.read++;

    pool.isEnding = true;
    await pool.pass(100);

    expect(slow.closedAt).toBeUndefined();
  });

  test('hurries again after questions that have changed nothing', async () => {
    const connection = pool.add('library', { verdict: 'working' });
    await pool.pass(121);

    connection.verdict = 'not_working';
    pool.beginStop();
    await pool.pass(10);

    expect(connection.closedAt).toBe(125);
  });
});

describe('the questions', () => {
  test.each<[ServerState, string, number]>([
    ['answering', 'running', 10],
    ['refusing', 'running', 30],
    ['silent', 'running', 30],
    ['answering', 'stopping', 10],
    ['refusing', 'stopping', 10],
  ])(
    'to a server that is %s, while %s, settle at one in %d s for any number of statements',
    async (server, phase, pause) => {
      pool.server = server;
      if (phase === 'stopping') pool.beginStop();

      await pool.pass(200, () => {
        pool.add('library', { verdict: 'working' });
        expect(pool.openQuestions).toBeLessThanOrEqual(1);
      });

      expect(pool.questions.at(-1)! - pool.questions.at(-2)!).toBe(pause);
    },
  );

  test('end as soon as the statements are answered, and then so does the watch', async () => {
    const connection = pool.add('library');
    pool.server = 'silent';
    await pool.pass(32);

    Object.assign(connection, { awaits: null, holder: 'application', read: 2 });
    await pool.pass(2);

    expect([pool.openQuestions, pool.logged, pool.ticks.isRunning]).toEqual([0, [], false]);
  });

  test('end with the pool, which leaves its waiting callers unanswered', async () => {
    pool.watch.checkoutBegan();
    await pool.pass(5);
    expect(pool.ticks.isRunning).toBe(true);

    pool.isEnding = true;
    await pool.pass(1);

    expect(pool.ticks.isRunning).toBe(false);
  });
});

test('whatever the server does, only lost connections are closed, and all of those in the end', async () => {
  const holders: Holder[] = ['library', 'transaction', 'handler', 'application'];
  const servers: ServerState[] = ['answering', 'answering', 'silent', 'slow', 'refusing', 'down'];

  await forSeeds(50, async random => {
    pool = new ModelPool();
    await pool.pass(300, () => {
      const verdict = random.oneOf(['working', 'not_working', 'unknown'] as const);
      if (random.chance(0.05)) pool.add(random.oneOf(holders), { verdict });
      if (random.chance(0.03)) pool.server = random.oneOf(servers);
    });
    pool.server = 'answering';
    pool.add('library');
    await pool.pass(120);

    const isLost = ({ verdict, holder }: Connection) => verdict === 'not_working' && holder !== 'application';
    expect(pool.all.filter(({ closedAt }) => closedAt !== undefined)).toEqual(pool.all.filter(isLost));
  });
});
