import { Utils } from '@mikro-orm/core';
import { exitCodes } from '../cli-error.ts';
import type { Check, Finding } from '../doctor/check.ts';
import { expiredLeases, staleReceipts, unhandledJobs, unprunedReceipts } from '../doctor/workers.ts';
import { indexBloat } from '../doctor/index-bloat.ts';
import { duplicatePackages, ormPatches } from '../doctor/installation.ts';
import { mysqlPrivileges, mysqlTables, storage, supportedServer } from '../doctor/mysql.ts';
import { clock, connections, deadRows, pooler, settings, standby } from '../doctor/postgresql.ts';
import { journal, integrity } from '../doctor/sqlite.ts';
import { indexes, privileges, rowSecurity, tables } from '../doctor/tables.ts';
import { vacuum } from '../doctor/vacuum.ts';
import { databaseErrorMessage } from '../orm/database-error-message.ts';
import { databaseLabel, formatCount } from '../output/format.ts';
import { styled } from '../output/span.ts';
import { packageVersion } from '../version.ts';
import { rejectExtraArgs, type Command, type Invocation } from './command.ts';

const checks: readonly Check[] = [
  duplicatePackages, supportedServer, tables, mysqlTables, indexes, storage, privileges, mysqlPrivileges, rowSecurity,
  standby, clock, settings, connections, pooler, vacuum, deadRows, indexBloat, unhandledJobs, expiredLeases,
  staleReceipts, unprunedReceipts, journal, integrity, ormPatches,
]; // prettier-ignore

export const doctor: Command = {
  name: 'doctor',
  summary: 'Checks the installation, schema, database server and executors, and suggests fixes.',
  options: {},
  examples: ['doctor'],
  isReadOnly: true,
  run: async invocation => {
    rejectExtraArgs(invocation);
    const applicable = checks.filter(({ on }) => on === undefined || [on].flat().includes(invocation.dialect));
    const results: Result[] = [];
    for (const check of applicable) {
      results.push(await resultOf(check, invocation));
    }

    const findings = results.flatMap(result => result.findings);
    if (invocation.isJson) {
      invocation.stdout.json({ versions: versions(), checks: results });
    } else {
      printReport(invocation, results, findings);
    }
    return findings.length === 0 ? exitCodes.ok : exitCodes.problemFound;
  },
};

interface Result {
  readonly check: string;
  readonly findings: readonly Finding[];
  /** Apart from `findings`, which scripts count as problems. Absent if there is none. */
  readonly advice?: readonly Finding[];
  /** Why the check was skipped; null if it ran. */
  readonly skipped: string | null;
}

/** Reports a check that throws as skipped, so that a missing privilege doesn't abort the other checks. */
async function resultOf({ name: check, run }: Check, invocation: Invocation): Promise<Result> {
  try {
    const all = await run(invocation);
    const findings = all.filter(({ level }) => level !== 'advice');
    const advice = all.filter(({ level }) => level === 'advice');

    return { check, findings, ...(advice.length > 0 && { advice }), skipped: null };
  } catch (error) {
    return { check, findings: [], skipped: databaseErrorMessage(error) };
  }
}

function versions() {
  return { 'mikro-orm-jobs': packageVersion(), mikroOrm: Utils.getORMVersion(), node: process.versions.node };
}

const markers = { broken: styled('red', '✗ '), risky: styled('yellow', '! '), advice: styled('dim', 'i ') };

function printReport(invocation: Invocation, results: readonly Result[], findings: readonly Finding[]): void {
  const { stdout } = invocation;
  const { mikroOrm, node, ...applicable } = versions();
  const passed = results.filter(result => result.findings.length === 0 && result.skipped === null);

  stdout.line(
    databaseLabel(invocation),
    ` · mikro-orm-jobs ${applicable['mikro-orm-jobs']} · MikroORM ${mikroOrm} · Node ${node}`,
  );
  for (const { level, problem, remedy = [] } of [...findings, ...results.flatMap(({ advice = [] }) => advice)]) {
    stdout.line(markers[level], problem);
    remedy.forEach(line => stdout.line('    ', styled('cyan', line)));
  }
  for (const { check, skipped } of results) {
    if (skipped !== null) {
      stdout.line(styled('dim', `? ${check}: check skipped (${skipped})`));
    }
  }
  stdout.line(
    findings.length === 0 ? styled('green', 'No problems found') : formatCount(findings.length, 'problem'),
    `, ${formatCount(passed.length, 'check')} passed`,
  );
}
