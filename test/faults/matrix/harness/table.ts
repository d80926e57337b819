import fs from 'node:fs';
import { drivers, type Driver } from '../../../support/orm.ts';
import { createTrailTable } from '../../../support/trail.entity.ts';
import type { Database, Fault, Role } from '../contracts.ts';
import { Cell, type Column } from './cell.ts';
import { expectRecovery } from './invariants.ts';
import { rolesAt } from './roles-at.ts';

export interface TableCell extends Column {
  readonly fault: Fault;
  readonly title: string;
  /** Why it doesn't apply; null if it does. */
  readonly exemption: string | null;
}

/** Every fault, role and database that has a file in its folder. `DRIVERS` selects the databases. */
export async function loadTable(): Promise<TableCell[]> {
  const faults = (await load<{ faults: Fault[] }>('faults')).flatMap(module => module.faults);
  const roles = await Promise.all(urlsIn('roles').map(async url => (await rolesAt(url)).map(role => ({ role, url }))));
  const databases = (await load<{ database: Database }>('databases')).filter(({ database }) => {
    return drivers.includes(database.name as Driver);
  });

  return faults.flatMap(fault =>
    roles.flat().flatMap(({ role, url: roleUrl }) =>
      databases.map(({ database, url: databaseUrl }) => ({
        ...{ fault, role, roleUrl, database, databaseUrl },
        title: `${role.name} on ${database.name}: ${fault.name}`,
        exemption: exemptionOf(fault, role, database),
      })),
    ),
  );
}

/** One cell of each row, from the column that has had the fewest so far. */
export function sampleOf(table: readonly TableCell[]): TableCell[] {
  const sample: TableCell[] = [];
  const uses = (cell: TableCell) =>
    sample.filter(({ role, database }) => role === cell.role && database === cell.database).length;

  for (const fault of new Set(table.map(cell => cell.fault))) {
    const row = table.filter(cell => cell.fault === fault && cell.exemption === null && isSampled(cell.role));
    sample.push(...row.sort((a, b) => uses(a) - uses(b)).slice(0, 1));
  }

  return sample;
}

function isSampled(role: Role): boolean {
  return role.isSampled !== false && role.broker?.isSampled !== false;
}

/** Exempts the cells whose broker this machine lacks. @throws instead, if `REQUIRE_SERVERS` is set */
export async function withoutMissingBrokers(cell: TableCell): Promise<TableCell> {
  const { broker } = cell.role;
  if (cell.exemption !== null || broker === undefined || (await broker.isInstalled())) return cell;
  if (process.env.REQUIRE_SERVERS) throw new Error(`${broker.program} is missing, so its cells can't run.`);

  return { ...cell, exemption: `${broker.program} is not installed` };
}

/** @throws the violated invariant, with a summary of the log */
export async function runCell({ fault, ...column }: TableCell): Promise<void> {
  const receiver = (await column.role.broker?.create()) ?? null;
  const needsOwnServer = fault.needsOwnServer ?? column.database.ownServerFaults?.includes(fault.name) ?? false;
  const instance = await column.database
    .create({ needsOwnServer, encoding: fault.encoding ?? null })
    .catch(async error => {
      // Its proxy would keep the process alive.
      await receiver?.drop();
      throw error;
    });
  const cell = new Cell(column, instance, receiver);

  try {
    await cell.connect();
    await cell.operator.orm.migrator.up();
    await cell.sql(
      'create table effect (item varchar(64) not null, attempt integer not null, batch_size integer, tenant integer)',
    );
    await cell.sql(createTrailTable);
    await fault.run(cell);
    await expectRecovery(cell, fault);
  } catch (error) {
    throw new Error(`${(error as Error).message}\n\n${summaryOf(cell)}`, { cause: error });
  } finally {
    await cell.close();
  }
}

/** The first log line of each event. */
function summaryOf({ log, workers }: Cell): string {
  const lines = [...new Set(log.map(({ event }) => event))].map(event => {
    const same = log.filter(line => line.event === event);
    return `${same.length} × ${same[0]!.text.replaceAll(/\s+/g, ' ').slice(0, 400)}`;
  });

  return [`The log of ${workers.length} worker(s):`, ...lines].join('\n');
}

function exemptionOf(fault: Fault, role: Role, database: Database): string | null {
  const lacksFlaw = fault.flaw !== undefined && !(fault.flaw in role.flaws);

  return (
    role.exemptions?.[fault.name] ??
    role.broker?.exemptions?.[fault.name] ??
    database.exemptions[fault.name] ??
    fault.exemption?.(role) ??
    (lacksFlaw ? `no item of the ${role.name} can have the flaw '${fault.flaw}'` : null) ??
    role.exemptionOn?.(database, fault) ??
    null
  );
}

async function load<Module>(folder: string): Promise<Array<Module & { readonly url: string }>> {
  return Promise.all(urlsIn(folder).map(async url => ({ ...((await import(url)) as Module), url })));
}

function urlsIn(folder: string): string[] {
  const base = new URL(`../${folder}/`, import.meta.url);

  return fs
    .readdirSync(base)
    .sort()
    .map(file => new URL(file, base).href);
}
