// Writes docs/sql/<dialect>.sql: the statements that each dialect builds to claim and settle jobs.
//   npm run docs -- sql
import fs from 'node:fs';
import path from 'node:path';
import type { Lane, SqlDialect } from '../src/adapter/sql/dialect.ts';
import { mysqlDialect } from '../src/adapter/sql/mysql/mysql-dialect.ts';
import { mysqlSyntax } from '../src/adapter/sql/mysql/mysql-syntax.ts';
import { postgresqlDialect } from '../src/adapter/sql/postgresql/postgresql-dialect.ts';
import { sessionWithin, type Session } from '../src/adapter/sql/session.ts';
import { sqliteDialect } from '../src/adapter/sql/sqlite/sqlite-dialect.ts';
import { Raw, runnerOf, type Statement, type Value } from '../src/adapter/sql/statement.ts';
import { standardSyntax } from '../src/adapter/sql/syntax.ts';
import type { Tables } from '../src/adapter/sql/tables.ts';

const dialects = {
  postgresql: { dialect: postgresqlDialect, syntax: standardSyntax, rowId: '(0,1)' },
  mysql: { dialect: mysqlDialect, syntax: mysqlSyntax, rowId: `${'0'.repeat(64)}job-1` },
  sqlite: { dialect: sqliteDialect, syntax: standardSyntax, rowId: '1' },
};

const tableNames = {
  job: new Raw('durable_job'),
  attempt: new Raw('durable_job_attempt'),
  executor: new Raw('durable_executor'),
  dependency: new Raw('durable_job_dependency'),
  queue: new Raw('durable_job_queue'),
};

const now = 1_800_000_000_000_000;
const lane: Lane = { queue: 'default', name: 'mail.send', version: '1', priority: 0, hasConcurrencyLimit: false };
const claim = { lanes: [lane], executorId: 'executor-1', limit: 10, now };

/** The answer to every statement, so that a script continues as if it had found one job. */
const job = {
  scope_hash: '0'.repeat(64),
  id: 'job-1',
  attempt_count: 1,
  attempt_token: 'token-1',
  executor_id: claim.executorId,
  progress: 0,
  progress_message: null,
  started_at: now,
  keep: null,
};

const sections: Record<string, (dialect: SqlDialect, session: Session, rowId: string) => Promise<unknown>> = {
  'Claim from one lane (claimJobs)': (dialect, session) => dialect.claimJobs(session, claim),
  'Claim from several lanes (claimJobs)': (dialect, session) =>
    dialect.claimJobs(session, { ...claim, lanes: [lane, { ...lane, name: 'invoice.print' }] }),
  'Claim from several queues, each with its own slots (claimFromQueues)': (dialect, session) =>
    dialect.claimFromQueues(session, [claim, { ...claim, lanes: [{ ...lane, queue: 'reports' }], limit: 2 }]),
  'Settlement of successes (settleSuccesses)': (dialect, session, rowId) =>
    dialect.settleSuccesses(
      session,
      { rowIds: [rowId], tokens: [job.attempt_token], keep: 'everything', results: null, json: null },
      now,
    ),
  'The poll that finds the lanes for a claim (pollLanes)': (dialect, { read, tables }) =>
    read(dialect.pollLanes(tables, { definitions: [lane], queues: null, depth: claim.limit, now })),
};

const header = `-- Generated from src/adapter/sql by \`npm run docs -- sql\`, and explained in docs/architecture.md.
-- Parameters show sample values: ${claim.executorId} has ${claim.limit} free slots, and the time is ${now} microseconds.
-- The statements of a section run in one transaction.`;

/** The text of each snapshot, by its path in the repository. */
export async function sqlSnapshots(): Promise<Map<string, string>> {
  const snapshots = new Map<string, string>();

  for (const [name, { dialect, syntax, rowId }] of Object.entries(dialects)) {
    const blocks = [header];
    const record = runnerOf(async statement => {
      blocks.push(formatted(statement));
      return [{ ...job, row_id: rowId }];
    });
    const session = sessionWithin({ tables: { ...tableNames, syntax } as Tables } as Session, record);

    for (const [title, send] of Object.entries(sections)) {
      blocks.push(`-- ==== ${title} ====`);
      await send(dialect, session, rowId);
    }
    snapshots.set(`docs/sql/${name}.sql`, `${blocks.join('\n\n')}\n`);
  }

  return snapshots;
}

const width = 110;
const clauseStart =
  / (?=(?:select|from|where|set|values|returning|limit|order by|union|on conflict|on duplicate|for update|straight_join|(?:cross|left) join)\b)/;

/** Replaces each string and pair of parentheses by a reference, so that `layOut` sees one level of nesting at a time. */
function formatted({ sql, params }: Statement): string {
  const groups: string[] = [];
  const fold = (group: string) => `§${groups.push(group) - 1}§`;
  const values = params.map(literalOf);
  const innermost = /\(([^()]*)\)/;
  let text = sql.replace(/'[^']*'|\?/g, part => fold(part === '?' ? values.shift()! : part)).replace(/\s+/g, ' ');
  while (innermost.test(text)) text = text.replace(innermost, (_, inner: string) => fold(`(${inner.trim()})`));

  return `${layOut(text.trim(), groups, '').replaceAll(' ,', ',')};`;
}

function literalOf(value: Value): string {
  if (typeof value !== 'string') return String(value);

  return /^[\da-f]{8}(-[\da-f]{4}){3}-$/.test(value) ? "'<random token prefix>'" : `'${value}'`;
}

/** Gives each clause a line. A long clause breaks at its conditions and commas, and then inside its parentheses. */
function layOut(text: string, groups: readonly string[], indent: string): string {
  const expand = (part: string, show: (group: string) => string) =>
    part.replace(/§(\d+)§/g, (_, index: string) => show(groups[Number(index)]!));
  const flat = (part: string): string => expand(part, flat);
  const fits = (line: string) => flat(line).length <= width;
  const lines: string[] = [];

  for (const clause of text.split(clauseStart)) {
    const [first, ...rest] = fits(indent + clause) ? [clause] : clause.split(/ (?=and |or |\|\| )|(?<=,) /);
    lines.push(indent + first!);
    for (const part of rest) {
      if (!/^(and|or) /.test(part) && fits(`${lines.at(-1)} ${part}`)) lines.push(`${lines.pop()} ${part}`);
      else lines.push(`${indent}${/^(select|set|where|returning|on) /.test(clause) ? '  ' : ''}${part}`);
    }
  }

  return lines
    .map(line => {
      const [margin] = /^ */.exec(line)!;
      return expand(line, group =>
        fits(line) || !group.startsWith('(') || flat(group).length < width / 3
          ? flat(group)
          : `(\n${layOut(group.slice(1, -1), groups, `${margin}  `)}\n${margin})`,
      );
    })
    .join('\n');
}

if (process.argv[1]?.endsWith('sql-snapshots.ts')) {
  for (const [file, text] of await sqlSnapshots()) fs.writeFileSync(path.join(import.meta.dirname, '..', file), text);
}
