import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { defineJob } from '../../src/core/job/define-job.ts';
import { stopOnSignals, type awaitOnSignals } from '../../src/core/loops/stop-on-signals.ts';
import { nextTurn } from '../../src/core/loops/waiting.ts';
import { MemoryJobs } from '../../src/memory/memory-jobs.ts';
import { spawnNode, type Child } from '../support/child.ts';
import { dbNameOf, forEachDriver } from '../support/orm.ts';
import { Log } from './support/log.ts';
import { World } from './support/world.ts';

const work = defineJob<object>()({ name: 'work' });

forEachDriver(driver => {
  let world: World;

  beforeEach(async () => {
    world = await World.open(driver, { file: true });
    await world.jobs.submit(work.create({}, { id: 'a' }));
  });
  afterEach(() => world.close());

  test('SIGTERM waits for the running handler and stops every executor; then the process exits with 143', async () => {
    const child = await program('graceful');

    child.process.kill('SIGTERM');
    await child.line('stopping');
    child.process.stdin!.write('finish\n');

    expect(await child.exited).toEqual({ code: 143, signal: null });
    expect(await world.job('a')).toMatchObject({ state: 'succeeded' });
    expect(said(child, 'executor_stopped')).toBe(2);
    expect(said(child, 'aborted')).toBe(0);
    expect(child.stdout()).not.toContain('exit_before_stop');
  });

  test('a handler that ignores its signal delays the exit only until the deadline, and its job is recovered', async () => {
    const child = await program('deaf');

    child.process.kill('SIGINT');

    expect(await child.exited).toEqual({ code: 130, signal: null });
    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'shutdown' });
    expect(said(child, 'aborted')).toBe(1);
    expect(child.stdout()).not.toContain('exit_before_stop');
  });

  test('a repeated SIGTERM does not shorten the drain', async () => {
    const child = await program('graceful');

    child.process.kill('SIGTERM');
    await child.line('stopping');
    child.process.kill('SIGTERM');
    await child.line('signal 2');
    child.process.stdin!.write('finish\n');

    expect(await child.exited).toEqual({ code: 143, signal: null });
    expect(await world.job('a')).toMatchObject({ state: 'succeeded' });
  });

  test('a later Ctrl-C exits without waiting, and running jobs are left to recovery', async () => {
    const child = await program('impatient');

    child.process.kill('SIGTERM');
    await child.line('stopping');
    const pressing = setInterval(() => child.process.kill('SIGINT'), 100);

    expect(await child.exited.finally(() => clearInterval(pressing))).toEqual({ code: 130, signal: null });
    expect(await world.job('a')).toMatchObject({ state: 'running' });
    expect(child.stdout()).toContain('exit_before_stop');
    await world.executor([world.jobs.handler(work, () => {})]).start();
    expect(await world.job('a')).toMatchObject({ state: 'interrupted', failureReason: 'instance_restart' });
  });

  test('an application with its own signal listener decides how the process exits', async () => {
    const child = await program('host');

    child.process.kill('SIGTERM');
    await child.line('stopping');
    child.process.stdin!.write('finish\n');

    expect(await child.exited).toEqual({ code: 7, signal: null });
    expect(said(child, 'closed by the host')).toBe(1);
    expect(await world.job('a')).toMatchObject({ state: 'succeeded' });
  });

  if (driver === 'sqlite') {
    test('one Ctrl-C that is delivered twice does not shorten the drain', async () => {
      const child = await program('graceful');

      child.process.stdin!.write('interrupt twice\n');
      await child.line('signal 2');
      child.process.stdin!.write('finish\n');

      expect(await child.exited).toEqual({ code: 130, signal: null });
      expect(await world.job('a')).toMatchObject({ state: 'succeeded' });
    });

    test('with signal-exit 3 and 4 loaded, the process drains, runs their callbacks and ends by the signal', async () => {
      const child = await program('signal-exit');

      child.process.kill('SIGTERM');
      await child.line('stopping');
      child.process.stdin!.write('finish\n');

      expect(await child.exited).toEqual({ code: null, signal: 'SIGTERM' });
      expect(said(child, 'exit by SIGTERM')).toBe(2);
      expect(await world.job('a')).toMatchObject({ state: 'succeeded' });
    });

    test('a framework that exits on the signal causes a warning that names the running job', async () => {
      const child = await program('framework');

      expect(await child.kill('SIGTERM')).toEqual({ code: 7, signal: null });
      expect(JSON.parse(child.stdout().trim().split('\n').at(-1)!)).toMatchObject({
        event: 'exit_before_stop',
        running: 1,
        jobs: [{ id: 'a', name: 'work', attempt: 1 }],
      });
    });

    test('with `deferListeners`, that framework exits after the job has finished', async () => {
      const child = await program('deferred framework');

      child.process.kill('SIGTERM');
      await child.line('stopping');
      child.process.stdin!.write('finish\n');

      expect(await child.exited).toEqual({ code: 7, signal: null });
      expect(await world.job('a')).toMatchObject({ state: 'succeeded' });
    });

    test('a later Ctrl-C reaches the deferred listeners without waiting', async () => {
      const child = await program('deferred framework');
      const pressing = setInterval(() => child.process.kill('SIGINT'), 100);

      expect(await child.exited.finally(() => clearInterval(pressing))).toEqual({ code: 7, signal: null });
      expect(await world.job('a')).toMatchObject({ state: 'running' });
    });

    test.each([
      ['logs one warning for both executors', 'SIGTERM', 'default', 15, ['SIGTERM']],
      ['logs that warning with `deferListeners` too', 'SIGTERM', 'deferred', 15, ['SIGTERM']],
      ['logs nothing in the first seconds', 'SIGTERM', 'default', 9, []],
      ['logs nothing, because the signal may mean a reload', 'SIGHUP', 'default', 60, []],
    ] as const)('a process whose listener does not exit %s (%s)', async (_, signal, mode, seconds, warned) => {
      const args = [dbNameOf(world.orm), signal, mode, String(seconds)];
      const child = spawnNode('test/executor/programs/outlives-signal.ts', args);
      await child.line('ready');

      child.process.kill(signal);
      const log = await child.line('warnings').finally(() => child.kill('SIGKILL'));

      expect(JSON.parse(log)).toEqual({ warnings: warned });
    });

    test('the timer of that warning does not keep the process alive', async () => {
      const child = spawnNode('test/executor/programs/outlives-signal.ts', [dbNameOf(world.orm), 'SIGTERM', 'close']);
      await child.line('ready');

      expect(await child.kill('SIGTERM')).toEqual({ code: 0, signal: null });
      expect(child.stdout()).toContain('{"warnings":[]}');
    });

    test('a signal has its previous behaviour after the listener is removed', async () => {
      const child = await program('taken back');

      child.process.kill('SIGTERM');

      expect(await child.exited).toEqual({ code: null, signal: 'SIGTERM' });
    });
  }

  async function program(mode: string): Promise<Child> {
    const child = spawnNode('test/executor/programs/stop-on-signals.ts', [driver, dbNameOf(world.orm), mode]);
    await Promise.all([child.line('ready'), child.line('began')]);

    return child;
  }
});

describe('stopOnSignals', () => {
  test('listens only when called, once per signal for all instances, until the last one unsubscribes', async () => {
    const world = await World.open('sqlite');
    const [one, two] = [world.jobs, new MemoryJobs()];
    const before = listeners();
    await executorOf(world).start();
    expect(listeners()).toEqual(before);

    const ends = [one.stopOnSignals(['SIGUSR2', 'SIGUSR2']), two.stopOnSignals(['SIGUSR2'])];
    expect(listeners()).toEqual([before[0], before[1], before[2]! + 1]);
    ends[0]!();
    ends[0]!();
    expect(listeners()).toEqual([before[0], before[1], before[2]! + 1]);
    ends[1]!();
    expect(listeners()).toEqual(before);

    one.stopOnSignals()();
    expect(listeners()).toEqual(before);
    await world.close();
  });

  test.each([[[]], ['SIGTERM'], [['SIGNONE']], [['SIGKILL']], [['toString']]])('rejects %j', async signals => {
    const world = await World.open('sqlite');

    expect(() => world.jobs.stopOnSignals(signals as never)).toThrow(
      expect.objectContaining({ code: 'INVALID_OPTION', option: 'signals' }),
    );
    await world.close();
  });
});

describe('deferListeners', () => {
  const signal = 'SIGUSR2';
  const defer = (stopped: Promise<void>) =>
    stopOnSignals({ stop: () => stopped }, [signal], { deferListeners: true }, new Log());
  const host = jest.fn();

  beforeEach(() => void process.on(signal, host.mockClear()));
  afterEach(() => void process.off(signal, host));

  test('the listeners return when the last registration that defers them is undone', () => {
    const [one, two] = [defer(Promise.resolve()), defer(Promise.resolve())];

    one();
    expect(process.listeners(signal)).not.toContain(host);
    two();
    expect(process.listeners(signal)).toContain(host);
  });

  test('a repeated signal reaches each listener once, even if the registration is undone meanwhile', async () => {
    const before = process.listeners(signal);
    const once = jest.fn();
    process.once(signal, once);
    let finish!: () => void;
    const undo = defer(new Promise(resolve => (finish = resolve)));

    process.emit(signal, signal);
    undo();
    expect(process.emit(signal, signal)).toBe(true);
    await nextTurn();
    expect(host).not.toHaveBeenCalled();
    finish();
    await nextTurn();

    expect([...host.mock.calls, ...once.mock.calls].map(([name]) => name)).toEqual([signal, signal]);
    expect(process.listeners(signal)).toEqual(before);
  });

  test('the listeners also wait for work that another copy of the library begins during the shutdown', async () => {
    const path = '../../src/core/loops/stop-on-signals.ts';
    const copy = (await import(`${path}?copy`)) as { stopOnSignals: unknown; awaitOnSignals: typeof awaitOnSignals };
    expect(copy.stopOnSignals).not.toBe(stopOnSignals);
    process.on('SIGQUIT', host);
    const undo = stopOnSignals({ stop: async () => {} }, ['SIGQUIT'], { deferListeners: true }, new Log());
    let finish!: () => void;

    process.emit('SIGQUIT', 'SIGQUIT');
    const forget = copy.awaitOnSignals(() => new Promise(resolve => (finish = resolve)));
    await nextTurn();
    expect(host).not.toHaveBeenCalled();
    finish();
    await nextTurn();

    expect(host).toHaveBeenCalledTimes(1);
    [undo, forget].forEach(call => call());
    process.off('SIGQUIT', host);
  });

  test('an executor or relay refuses a signal at which the application may restart only that part', async () => {
    const world = await World.open('sqlite');

    for (const each of [executorOf(world), world.jobs.relay({ transport: { publish: async () => [] } })]) {
      expect(() => each.stopOnSignals(['SIGTERM', 'SIGHUP'])).toThrow('use `jobs.stopOnSignals()`');
    }
    await world.close();
  });

  test('invalid options are rejected before anything listens', async () => {
    const world = await World.open('sqlite');
    const before = listeners();

    for (const each of [world.jobs, new MemoryJobs()]) {
      for (const options of [null, true, { deferListener: true }, { deferListeners: 'false' }]) {
        expect(() => each.stopOnSignals(undefined, options as never)).toThrow(
          expect.objectContaining({ code: 'INVALID_OPTION' }),
        );
      }
    }
    expect(listeners()).toEqual(before);
    await world.close();
  });
});

function executorOf(world: World) {
  return world.executor([world.jobs.handler(work, () => {})]);
}

function listeners(): number[] {
  return ['SIGTERM', 'SIGINT', 'SIGUSR2'].map(signal => process.listenerCount(signal));
}

function said(child: Child, line: string): number {
  return child.stdout().split('\n').filter(each => each === line).length;
} // prettier-ignore
