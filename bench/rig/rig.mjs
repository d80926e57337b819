import { setTimeout as sleep } from 'node:timers/promises';
import { quantile, sum } from '../measure/numbers.mjs';
import { settings } from '../settings.mjs';
import { startHost } from './host-process.mjs';
import { meter, now } from './meter.mjs';

const maxWorkerProcesses = 4;
const stallMs = 60_000;
const busyWorkers = `
  select from pg_stat_activity
  where usename = 'worker' and (state = 'active' or state_change > clock_timestamp() - $1::interval)`;

/** One system on one database, with a producer process and worker processes. A cell's `run` drives it. */
export class Rig {
  #shape;
  #database;
  #options;
  #producer;
  #hosts = [];
  #workers = [];

  constructor(shape, database, options) {
    this.#shape = shape;
    this.#database = database;
    this.#options = options;
    this.#producer = startHost({ ...shape, hasApplication: shape.hasApplication || shape.stages });
    if (!shape.isProducerOnly) this.#hosts.push(startHost(shape));
  }

  get shape() {
    return this.#shape;
  }

  get system() {
    return this.#shape.system;
  }

  get topic() {
    return this.#database.topic;
  }

  /** Creates the tables, without the network delay or the pooler, and connects the producer. */
  async prepare() {
    const { rttMs, isPooled } = this.#shape;
    const options = this.#openOptions('producer');
    const isIndirect = rttMs !== undefined || isPooled;
    await this.#producer.call('open', isIndirect ? { ...options, url: this.#database.directUrl } : options);
    await this.call('prepare');
    if (isIndirect) {
      await this.#producer.call('close');
      await this.#producer.call('open', options);
    }
    await Promise.all(this.#hosts.map(host => host.loaded));
  }

  async kill() {
    await Promise.all([this.#producer, ...this.#hosts].map(host => host.kill()));
  }

  /** Applies `--scale`. The methods below apply it to their counts, except `until`. */
  scaled(count) {
    return Math.ceil(count * this.#options.scale);
  }

  /** Runs a statement on PostgreSQL, and does nothing on other databases. */
  async sql(text) {
    return this.#database.sql?.(text);
  }

  connect() {
    return this.#database.connect();
  }

  /** Calls a method of the system's adapter in the producer. */
  call(method, ...args) {
    return this.#producer.call('call', { method, args });
  }

  /** Runs a command of the producer. Returns its measurement, overridden by the fields that it returns. */
  async produce(command, { count, ...options }) {
    let returned;
    const work = async () => (returned = await this.#producer.call(command, { count: this.scaled(count), ...options }));
    const result = await this.#meter('producer', [this.#producer], work);

    return { ...result, rate: (1000 * result.done) / (result.endedAt - result.startedAt), ...returned };
  }

  /** Runs a whole workload of the system's adapter in the producer, and measures it. */
  run(method, options) {
    return this.produce('run', { method, ...options });
  }

  add(count, options) {
    return this.#producer.call('add', { count: this.scaled(count), ...options });
  }

  addTree(groups) {
    return this.#producer.call('addTree', { groups: this.scaled(groups) });
  }

  stage(count, options) {
    return this.#producer.call('trickle', { count: this.scaled(count), ...options });
  }

  /** Measures the workers during `work`. `jobs` is the divisor, by default the number of jobs that they ran. */
  async measure(work, jobs) {
    const result = await this.#meter('worker', this.#workers, work, jobs && this.scaled(jobs));
    const firstStart = Math.min(...result.reports.map(report => report.firstStart ?? Infinity));
    const spanMs = Math.max(...result.reports.map(report => report.lastEnd ?? 0)) - firstStart;
    const busySlots = sum(result.reports, report => report.busyMs) / spanMs;

    return { ...result, firstStart, busySlots, rate: (1000 * result.done) / spanMs };
  }

  async startWorkers(options = {}) {
    await this.#openWorkers(options);
    await this.#all('work', options);
  }

  /** Waits until the workers have run `count` jobs since the measurement began. Returns false after `limitMs`. */
  async until(count, limitMs) {
    for (const deadline = now() + limitMs; now() < deadline; await sleep(20)) {
      if (sum(await this.#all('done')) >= count) return true;
    }
    return false;
  }

  /**
   * Starts workers, and measures from the first handler's start until `count` jobs have run or `limitMs` is over. With
   * `isWholeBacklog`, it lasts until the database has recorded the last job, because some systems settle in large batches.
   * With `warmUps`, it begins after so many jobs.
   */
  async drain(count, { limitMs = 3000, isWholeBacklog = false, warmUps = 0, ...options } = {}) {
    let isSettled = false;
    await this.#openWorkers(options);
    if (warmUps > 0) {
      await this.#all('work', options);
      await this.#expect(this.scaled(warmUps));
    }
    const result = await this.measure(async () => {
      if (warmUps === 0) await this.#all('work', options);
      await this.#expect(1);
      const isDone = await this.until(this.scaled(count), Math.max(500, this.scaled(limitMs)));
      isSettled = isDone && isWholeBacklog;
      while (isSettled && (await this.call('unfinished')) > 0) await sleep(5);
    });
    await this.#closeWorkers();

    return isSettled
      ? { ...result, isSettled, rate: (1000 * result.done) / (result.endedAt - result.firstStart) }
      : result;
  }

  /** Holds the handlers of workers that have been started, while `prepare` adds `count` jobs. Then measures their drain. */
  async drainHeld(count, prepare) {
    await this.#all('hold');
    await prepare();

    return this.measure(async () => {
      await this.#all('resume');
      await this.#expect(this.scaled(count));
      while ((await this.call('unfinished')) > 0) await sleep(5);
    });
  }

  /** Adds jobs and runs all of them as fast as the system can, which leaves their history behind. */
  async pass(count) {
    await this.add(count);
    await this.sql('analyze');
    await this.#openWorkers({ setting: 'tuned' });
    await this.#all('work');
    await this.#expect(this.scaled(count), 3 * stallMs);
    await this.#closeWorkers();
  }

  /** Stages single jobs for idle workers, every `gapMs` on average, or else whenever the workers are idle again. */
  async trickle(count, { gapMs, warmUps = 3, ...options } = {}) {
    await this.startWorkers(options);
    await sleep(300);
    await this.#feed(warmUps, gapMs && Math.min(gapMs, 3));
    const result = await this.measureLatency(count, gapMs);
    await this.#closeWorkers();

    return result;
  }

  /** The measurement of `trickle`, for workers that have been started. */
  async measureLatency(count, gapMs) {
    const commits = {};
    const result = await this.measure(async () => Object.assign(commits, await this.#feed(count, gapMs)));

    const starts = result.reports.flatMap(report => Object.entries(report.starts));
    const latencies = starts.map(([n, startedAt]) => startedAt - commits[n]);
    return { ...result, p50: quantile(latencies, 0.5), p95: quantile(latencies, 0.95) };
  }

  async #feed(count, gapMs) {
    const commits = {};
    const jobs = this.scaled(count);
    const step = gapMs ? jobs : 1;

    for (let first = 0; first < jobs; first += step) {
      Object.assign(commits, await this.#producer.call('trickle', { count: step, first, gapMs }));
      await this.#expect(first + step);
      await this.#untilIdle();
    }
    return commits;
  }

  async #untilIdle() {
    const interval = `${15 + (this.#shape.rttMs ?? 0)} ms`;
    for (let tries = 0; tries < 200 && (await this.#database.sql?.(busyWorkers, [interval]))?.length > 0; tries++) {
      await sleep(15);
    }
  }

  async #expect(count, limitMs = stallMs) {
    if (!(await this.until(count, limitMs))) throw new Error(`${count} jobs did not run within ${limitMs} ms.`);
  }

  /** Worker processes are reused within a measurement, so that their code stays compiled. */
  async #openWorkers({ executors = 1, setting }) {
    const processes = Math.min(executors, maxWorkerProcesses);
    while (this.#hosts.length < processes) this.#hosts.push(startHost(this.#shape));
    this.#workers = this.#hosts.slice(0, processes);
    await this.#all('open', { ...this.#openOptions('worker', setting), count: executors / processes });
  }

  async #closeWorkers() {
    await this.#all('close');
    this.#workers = [];
  }

  #openOptions(role, setting = this.#shape.setting) {
    return { ...this.#shape, ...this.#database.addressOf(role), role, options: settings[this.system]?.[setting] };
  }

  #all(command, options) {
    return Promise.all(this.#workers.map(worker => worker.call(command, options)));
  }

  #meter(role, hosts, work, jobs) {
    return meter({ database: this.#database, role, hosts, jobs, listsStatements: this.#options.statements }, work);
  }
}
