import { Utils } from '@mikro-orm/core';
import { exitCodes } from '../cli-error.ts';
import type { Check, Finding } from '../doctor/check.ts';
import { staleReceipts } from '../doctor/inbox.ts';
import { copies } from '../doctor/installation.ts';
import { pooler } from '../doctor/pooler.ts';
import { clock, connections, settings, standby } from '../doctor/server.ts';
import { journal, soundness } from '../doctor/sqlite.ts';
import { indexes, rights, rowSecurity, tables } from '../doctor/tables.ts';
import { deadRows, vacuum } from '../doctor/vacuum.ts';
import { lapsed, unserved } from '../doctor/work.ts';
import { reasonOf } from '../orm/reason-of.ts';
import { countOf } from '../screen/counts.ts';
import { nameOf } from '../screen/header.ts';
import { styled } from '../screen/span.ts';
import { ownVersion } from '../version.ts';
import type { Call, Command } from './command.ts';
import { refuseWords } from './refuse-words.ts';

const checks: readonly Check[] = [
  copies, tables, indexes, rights, rowSecurity, standby, clock, settings, connections, pooler, vacuum, deadRows, unserved, lapsed,
  staleReceipts, journal, soundness,
]; // prettier-ignore

export const doctor: Command = {
  name: 'doctor',
  summary: 'Checks the installation, schema, database server and executors, and suggests fixes.',
  options: {},
  examples: ['doctor'],
  isReadOnly: true,
  run: async call => {
    refuseWords(call);
    const own = checks.filter(({ on }) => on === undefined || on === (call.isPostgresql ? 'postgresql' : 'sqlite'));
    const results: Result[] = [];
    for (const check of own) {
      results.push(await resultOf(check, call));
    }

    const findings = results.flatMap(result => result.findings);
    if (call.isJson) {
      call.screen.json({ versions: versions(), checks: results });
    } else {
      tell(call, results, findings);
    }
    return findings.length === 0 ? exitCodes.fine : exitCodes.needsYou;
  },
};

interface Result {
  readonly check: string;
  readonly findings: readonly Finding[];
  /** Why the check was skipped; null if it ran. */
  readonly skipped: string | null;
}

/** Reports a check that throws as skipped, so that a missing privilege doesn't abort the other checks. */
async function resultOf({ name: check, run }: Check, call: Call): Promise<Result> {
  try {
    return { check, findings: await run(call), skipped: null };
  } catch (error) {
    return { check, findings: [], skipped: reasonOf(error) };
  }
}

function versions() {
  return { 'mikro-orm-jobs': ownVersion(), mikroOrm: Utils.getORMVersion(), node: process.versions.node };
}

function tell(call: Call, results: readonly Result[], findings: readonly Finding[]): void {
  const { screen } = call;
  const { mikroOrm, node, ...own } = versions();
  const passed = results.filter(result => result.findings.length === 0 && result.skipped === null);

  screen.line(nameOf(call), ` · mikro-orm-jobs ${own['mikro-orm-jobs']} · MikroORM ${mikroOrm} · Node ${node}`);
  for (const { level, problem, remedy = [] } of findings) {
    screen.line(level === 'broken' ? styled('red', '✗ ') : styled('yellow', '! '), problem);
    remedy.forEach(line => screen.line('    ', styled('cyan', line)));
  }
  for (const { check, skipped } of results) {
    if (skipped !== null) {
      screen.line(styled('dim', `? ${check}: check skipped (${skipped})`));
    }
  }
  screen.line(
    findings.length === 0 ? styled('green', 'No problems found') : countOf(findings.length, 'problem'),
    `, ${countOf(passed.length, 'check')} passed`,
  );
}
