import { expect, test } from '@jest/globals';
import type { ExecutorLoop, JobsEvent } from '../../src/core/events/events.ts';
import { Maintenance, type MaintenancePart } from '../../src/executor/maintenance/maintenance.ts';

test('a failed maintenance task is retried on the next run of any task, then returns to its own interval', async () => {
  const ran: string[] = [];
  const told: unknown[] = [];
  const stopping = new AbortController();
  const part = (name: ExecutorLoop, every: number, run: () => void = () => {}): MaintenancePart => ({
    name,
    every,
    run: async () => {
      ran.push(name);
      run();
    },
  });
  const fails = () => {
    if (ran.filter(name => name === 'resolve').length < 3) throw new Error('no database');
  };
  const ends = () => {
    if (ran.filter(name => name === 'prune').length === 5) stopping.abort();
  };
  const parts = [part('resolve', 100, fails), part('prune', 1, ends)];

  await new Maintenance(parts, 1, { emit: (event: JobsEvent) => void told.push(event) }).run(stopping.signal);

  expect(ran).toEqual(['resolve', 'prune', 'resolve', 'prune', 'resolve', 'prune', 'prune', 'prune']);
  expect(told).toMatchObject([
    { event: 'loop_failed', loop: 'resolve' },
    { event: 'loop_recovered', loop: 'resolve' },
  ]);
});

const anHour = 3_600_000;
const noEvents = { emit: () => {} };

test('a task with a backlog continues before the next turn, and the other tasks do not run with it', async () => {
  const ran: string[] = [];
  const stopping = new AbortController();
  const prune = async () => {
    if (ran.push('prune') === 6) stopping.abort();
    return 'backlog' as const;
  };
  const parts: MaintenancePart[] = [
    { name: 'resolve', every: 1, run: async () => void ran.push('resolve') },
    { name: 'prune_keys', every: 1, run: async () => (ran.push('postponed'), 'postponed') },
    { name: 'prune_history', every: 1, run: () => (ran.push('failed'), Promise.reject(new Error('no database'))) },
    { name: 'prune', every: 1, run: prune },
  ];

  await new Maintenance(parts, anHour, noEvents).run(stopping.signal);

  expect(ran).toEqual(['resolve', 'postponed', 'failed', 'prune', 'prune', 'prune']);
});

test('a task with a backlog yields when the loop is woken', async () => {
  const mayContinues: boolean[] = [];
  const stopping = new AbortController();
  let runs = 0;
  const prune = async (mayContinue: () => boolean) => {
    if (++runs === 2) maintenance.wake();
    if (runs === 3) stopping.abort();
    mayContinues.push(mayContinue());
    return 'backlog' as const;
  };
  const maintenance = new Maintenance([{ name: 'prune', every: 1, run: prune }], anHour, noEvents);

  await maintenance.run(stopping.signal);

  expect(mayContinues).toEqual([true, false, false]);
});

test('an endless backlog does not keep the other tasks from their turns', async () => {
  const stopping = new AbortController();
  let turns = 0;
  const parts: MaintenancePart[] = [
    { name: 'resolve', every: 1, run: async () => (++turns === 2 ? stopping.abort() : undefined) },
    { name: 'prune', every: 1, run: async () => 'backlog' },
  ];

  await new Maintenance(parts, 600, noEvents).run(stopping.signal);

  expect(turns).toBe(2);
});
