// A worker process: one role with default options, in virtual time. The test drives it through stdin.
import fs from 'node:fs';
import readline from 'node:readline';
import { inspect } from 'node:util';
import { randomNumbers } from '../../../support/random.ts';
import type { App, Database } from '../contracts.ts';
import { isWrite } from '../harness/is-write.ts';
import { rolesAt } from '../harness/roles-at.ts';
import { kafkaCalls } from './kafka-calls.ts';
import type { Command, Quiet, Report, WorkerSetup } from './protocol.ts';
import { Sockets } from './sockets.ts';
import { VirtualTime } from './virtual-time.ts';

const setup = JSON.parse(process.argv[2]!) as WorkerSetup;
const parent = process.ppid;
const time = new VirtualTime(setup.now);
const sockets = new Sockets();
time.install();
sockets.install(setup.receiver.port);
Math.random = randomNumbers(setup.seed);
reportSignals();

const role = (await rolesAt(setup.role)).find(({ name }) => name === setup.roleName)!;
const { database } = (await import(setup.database)) as { database: Database };
const library = (await import(setup.library)) as App['library'];
let blocksAfterWrite = false;
const failuresByMinute = new Map<number, number>();
database.watch({
  sent: sql => {
    if (!role.hasCheckpoint && isWrite(role.write, sql)) checkpoint();
  },
  uses: (socket, expectsReply) => sockets.follow(socket, expectsReply),
  waited: ms => void (time.now += ms),
  failed: () => {
    const minute = Math.floor(time.now / 60_000);
    failuresByMinute.set(minute, (failuresByMinute.get(minute) ?? 0) + 1);
  },
});

const orm = await database.open(setup.address, { entities: [...library.jobEntities, ...(role.entities ?? [])] });
const logger = { info: () => {}, warn: log, error: log };
const jobs = new library.Jobs({ orm, logger, unitOfWork: role.unitOfWork });
let endHangs = () => {};
const hangs = new Promise<void>(resolve => (endHangs = resolve));
const service = await role.create({
  library,
  isReleased: setup.isReleased,
  jobs: jobs as App['jobs'],
  logger,
  receiver: setup.receiver,
  hasExtraStep: setup.hasExtraStep,
  recordStart: (id, attempt, batchSize = 1) => {
    report({ type: 'callback', id, attempt, batchSize, at: Number(process.hrtime.bigint() / 1000n) });
  },
  checkpoint,
  hang: () => hangs,
});
service.stopOnSignals();

process.stdin.ref();
readline.createInterface({ input: process.stdin }).on('line', line => void obey(JSON.parse(line) as Command));
report({ type: 'ready' });

async function obey(command: Command): Promise<void> {
  switch (command.type) {
    case 'advance':
      return advance(command.to, command);
    case 'start':
      return service.start().then(
        () => report({ type: 'started' }),
        (error: unknown) => log({ event: 'start_rejected', error }, 'start() rejected'),
      );
    case 'stop':
      await service.stop();
      return report({ type: 'stopped' });
    case 'stop and close':
      await obey({ type: 'stop' });
      await orm.close();
      return report({ type: 'closed' });
    case 'health':
      return report({ type: 'health', status: (await jobs.health()).status });
    case 'set clock':
      time.offset = command.offset;
      return;
    case 'burst':
      return burst(command.seconds);
    case 'block':
      return block();
    case 'block after write':
      blocksAfterWrite = true;
      return;
    case 'end hangs':
      return endHangs();
  }
}

async function advance(to: number, quiet: Quiet): Promise<void> {
  let isIdle: boolean;
  do {
    isIdle = await sockets.untilIdle(quiet);
    // The timeouts of Kafka's client are real, so time can't stand still for its answer. It passes at the real pace.
  } while (isIdle && ((await kafkaCalls.answersWithin(Math.min(time.nextDueAt, to) - time.now)) || time.fireNext(to)));

  const usage = {
    peakConnections: sockets.peak,
    peakBrokerConnections: sockets.peakToBroker + kafkaCalls.peakClients,
    peakFailuresPerMinute: Math.max(0, ...failuresByMinute.values()),
  };
  report({ type: 'advanced', isIdle, now: time.now, partitions: kafkaCalls.partitions, ...sockets.report(), ...usage });
}

/** Queues transactions of 5 s that keep the pool's ten connections busy. */
async function burst(seconds: number): Promise<void> {
  const hold = () => orm.em.fork().transactional(() => new Promise(resolve => setTimeout(resolve, 5000)));
  await Promise.all(Array.from({ length: 2 * seconds }, hold));
}

function checkpoint(): void {
  if (blocksAfterWrite) block();
}

/** Blocks the event loop until the test resumes it. The clocks then show the time that has passed. */
function block(): void {
  blocksAfterWrite = false;
  report({ type: 'blocked' });

  while (!fs.existsSync(setup.resumeFile)) {
    if (process.ppid !== parent) process.exit(1);
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  }
  time.now = Number(fs.readFileSync(setup.resumeFile, 'utf8'));
  fs.rmSync(setup.resumeFile);
}

/** A listener of our own would keep `stopOnSignals()` from ending the process. */
function reportSignals(): void {
  const emit = process.emit.bind(process) as (...args: unknown[]) => boolean;

  Reflect.set(process, 'emit', (event: unknown, ...args: unknown[]) => {
    if (event === 'SIGTERM') report({ type: 'signal' });
    return emit(event, ...args);
  });
}

function log(
  fields: { readonly event: string; readonly id?: unknown; readonly messageId?: unknown; readonly error?: unknown },
  message: string,
): void {
  const text = `${message} ${inspect(fields, { depth: 3, maxStringLength: null }).replaceAll(/\n\s+at .*/g, '')}`;
  const id = [fields.id, fields.messageId].find(each => typeof each === 'string') ?? null;

  report({ type: 'log', event: fields.event, id, text: text.slice(0, 4000), length: text.length });
}

/** Written before it returns, because the process may block or be killed next. */
function report(line: Report): void {
  let rest = Buffer.from(`${JSON.stringify(line)}\n`);

  while (rest.length > 0) {
    try {
      rest = rest.subarray(fs.writeSync(1, rest));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
    }
  }
}
