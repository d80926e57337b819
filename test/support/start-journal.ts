import type { Driver } from './orm.ts';

export type Execute = (sql: string) => Promise<unknown>;

/** A `release` undoes a start. A `mark` is written by the test, and its `subject` is a label instead of a job's id. */
export interface JournalEntry {
  readonly event: 'start' | 'end' | 'release' | 'mark';
  readonly subject: string;
  /** The attempt's `started_at`, in microseconds. */
  readonly startedAt: number;
}

/** What must hold when a job starts. */
export interface Rule {
  /** Jobs with the same group count together: a key, or a queue. */
  readonly group: string;
  readonly concurrency?: number;
  readonly rate?: { readonly max: number; readonly perMs: number };
  /** The job's place in an ordered group. */
  readonly position?: number;
}

/**
 * Makes triggers record the start and the end of each attempt row. Timestamps can't show whether two attempts
 * overlapped, because a process reads its clock before its statement runs. The journal's order can: a claim writes its
 * starts after it has seen the commit of every end that made room for them.
 */
export async function createJournal(execute: Execute, driver: Driver): Promise<void> {
  for (const statement of statements[driver]) await execute(statement);
}

export async function mark(execute: Execute, label: string): Promise<void> {
  await execute(`${insert} ('mark', '${label}', 0)`);
}

export async function readJournal(execute: Execute): Promise<JournalEntry[]> {
  const rows = (await execute('select event, subject, started_at from start_journal order by seq')) as Row[];

  return rows.map(({ event, subject, started_at }) => ({ event, subject, startedAt: Number(started_at) }));
}

/** Replays the journal. `rulesOf` gets a job's id and the last mark before its start. */
export function violationsIn(
  journal: readonly JournalEntry[],
  rulesOf: (jobId: string, lastMark: string | null) => readonly Rule[],
): string[] {
  const groups = new Map<string, Group>();
  const violations: string[] = [];
  let lastMark: string | null = null;

  for (const entry of journal) {
    if (entry.event === 'mark') {
      lastMark = entry.subject;
      continue;
    }

    for (const rule of rulesOf(entry.subject, lastMark)) {
      const group: Group = groups.get(rule.group) ?? { running: new Map(), ended: [], position: -Infinity };
      groups.set(rule.group, group);
      if (entry.event === 'start') violations.push(...start(group, rule, entry));
      else group.running.delete(entry.subject);
      if (entry.event === 'end') group.ended.push(entry.startedAt);
    }
  }

  return violations;
}

/** Attempts are given by their start times. */
interface Group {
  readonly running: Map<string, number>;
  readonly ended: number[];
  position: number;
}

function start(group: Group, rule: Rule, { subject, startedAt }: JournalEntry): string[] {
  const { concurrency = Infinity, rate, position = group.position } = rule;
  group.running.set(subject, startedAt);
  const starts = rate ? mostInWindow([...group.ended, ...group.running.values()], startedAt, rate.perMs * 1000) : 0;
  const violations = [
    group.running.size > concurrency && `as one of ${group.running.size} running jobs`,
    rate && starts > rate.max && `as one of ${starts} starts in ${rate.perMs} ms`,
    position < group.position && `after position ${group.position}`,
  ];
  group.position = Math.max(group.position, position);

  return violations.flatMap(violation => (violation ? [`${subject} started ${violation} of ${rule.group}`] : []));
}

/** The most starts in any window of this length that contains `at`. Processes don't commit in the order of their clocks. */
function mostInWindow(starts: readonly number[], at: number, length: number): number {
  const near = starts.filter(other => Math.abs(other - at) < length);
  const countFrom = (first: number) => near.filter(other => other >= first && other < first + length).length;

  return Math.max(...near.filter(first => first <= at).map(countFrom));
}

interface Row {
  readonly event: JournalEntry['event'];
  readonly subject: string;
  readonly started_at: number | string;
}

const insert = 'insert into start_journal (event, subject, started_at) values';
const columns = 'event text not null, subject text not null, started_at bigint not null';
const triggers = [
  { event: 'start', on: 'insert', row: 'new', when: `new.state = 'running'` },
  { event: 'end', on: 'update', row: 'old', when: `old.state = 'running' and new.state <> 'running'` },
  { event: 'release', on: 'delete', row: 'old', when: `old.state = 'running'` },
];

const onMysql = [
  `create table start_journal (seq bigint auto_increment primary key, ${columns})`,
  ...triggers.map(
    ({ event, on, row, when }) =>
      `create trigger journal_${event} after ${on} on durable_job_attempt for each row
       if ${when} then ${insert} ('${event}', ${row}.job_id, ${row}.started_at); end if`,
  ),
];

const statements: Record<Driver, readonly string[]> = {
  mysql: onMysql,
  mariadb: onMysql,
  postgresql: [
    `create table start_journal (seq bigserial primary key, ${columns})`,
    ...triggers.flatMap(({ event, on, row, when }) => [
      `create function journal_${event}() returns trigger language plpgsql security definer as
       'begin ${insert} (''${event}'', ${row}.job_id, ${row}.started_at); return null; end'`,
      `create trigger journal_${event} after ${on} on durable_job_attempt
       for each row when (${when}) execute function journal_${event}()`,
    ]),
  ],
  sqlite: [
    `create table start_journal (seq integer primary key, ${columns})`,
    ...triggers.map(
      ({ event, on, row, when }) =>
        `create trigger journal_${event} after ${on} on durable_job_attempt when ${when}
         begin ${insert} ('${event}', ${row}.job_id, ${row}.started_at); end`,
    ),
  ],
};
