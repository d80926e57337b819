import { expect } from '@jest/globals';
import { countInbox } from '../../../../src/admin/operator/queries/incident.ts';
import type { Jobs } from '../../../../src/index.ts';
import { Operator } from '../../../cli/support/operator.ts';
import type { TestJobs } from '../../../support/builders.ts';
import { closeOrm, dbNameOf, openOrm, type Driver, type TestOrm } from '../../../support/orm.ts';
import { codeIn, samplesOf, textOf } from './pages.ts';

export interface Target {
  readonly driver: Driver;
  readonly orm: TestOrm;
  readonly jobs: Pick<Jobs, 'inbox'>;
}

/** The text between a heading and the next one. */
export function sectionOf(page: string, heading: string): string {
  const section = textOf(page)
    .split(/^#{2,} /m)
    .find(text => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`${page} has no heading "${heading}".`);

  return section;
}

/** The items of a section's numbered list. */
export function stepsOf(page: string, heading: string): string[] {
  return sectionOf(page, heading).match(/^\d+\. .*(\n+ .*)*/gm) ?? [];
}

/** The SQL blocks of a text, also those that are indented in a list. */
export function sqlIn(text: string): string[] {
  return [...text.matchAll(/```sql\n([^`]+)```/g)].map(([, code]) => code!);
}

/** The commands of the CLI that a text gives between backticks. */
export function commandsIn(text: string): string[] {
  return codeIn(text).filter(code => /^(npx mikro-orm-jobs )?messages\b/.test(code));
}

/** The first command in a page's shell samples that contains this text, on one line and without comments. */
export function commandWith(page: string, text: string): string {
  const command = samplesOf(page, 'sh')
    .flatMap(({ code }) => code.replace(/ *#.*|\\\n */g, '').split('\n'))
    .find(line => line.includes(text));
  if (command === undefined) throw new Error(`No command of ${page} contains "${text}".`);

  return command;
}

/** Runs a script on one connection, and continues after an error, as a database's console does. Returns the errors. */
export async function runScript({ driver, orm }: Omit<Target, 'jobs'>, script: string): Promise<unknown[]> {
  const entities = orm.config.get('entities');
  const client = await openOrm(driver, entities, { dbName: dbNameOf(orm), pool: { min: 1, max: 1 } });
  const errors: unknown[] = [];
  for (const statement of script.split(';').filter(text => text.trim() !== '')) {
    await client.em.execute(statement).catch(error => errors.push(error));
  }
  await closeOrm(client);

  return errors;
}

/** Types a command of the CLI, confirms it if it changes something, and expects it to succeed. Returns its output. */
export async function runCommand(target: Target, command: string): Promise<string> {
  const on = { ...target, clock: { now: () => Date.now() * 1000 } } as unknown as TestJobs;
  const operator = new Operator(on, { isShared: true });
  const words = command.replace('npx mikro-orm-jobs ', '').split(' ');
  const confirmation = ['replay', 'discard', 'resend'].includes(words[1]!) ? ['--yes', '--database', 'shop'] : [];
  const { code, out, err } = await operator.types(...words, ...confirmation);
  expect(code === 0 ? '' : out + err).toBe('');

  return out;
}

/** Whether `messages` and the dashboard, which the guide names, count no more replays of a consumer. */
export async function haveReplaysFinished({ jobs }: Pick<Target, 'jobs'>, consumer: string): Promise<boolean> {
  const { summary } = await countInbox(jobs as never);
  return !summary!.replays.some(replays => replays.consumer === consumer);
}
