import type pg from 'pg';
import { nativeClientOf } from '../../../../src/adapter/patches/native-client.ts';
import { jobEntities } from '../../../../src/entities/index.ts';
import { createOrm } from '../../../support/orm.ts';
import type { Database, Reading } from '../database.ts';

const explainToClient = `load 'auto_explain'; set auto_explain.log_min_duration = 0; set auto_explain.log_analyze = on;
  set auto_explain.log_buffers = on; set auto_explain.log_timing = off; set auto_explain.log_format = json;
  set auto_explain.log_level = notice`;

/** The cost is rows plus buffers, from the plans that really ran: auto_explain also sees the generic plans of prepared statements. */
export const database: Database = {
  isMeasurable: true,
  slack: 1000,

  async create() {
    const orm = await createOrm('postgresql', jobEntities);
    const tables = jobEntities.map(({ meta }) => meta.tableName);
    await orm.em.execute(tables.map(table => `alter table ${table} set (autovacuum_enabled = off)`).join(';'));

    return orm;
  },

  analyze: orm => orm.em.execute('vacuum analyze'),

  async measure(orm, report) {
    const pool = (await nativeClientOf(orm.em)) as pg.Pool;
    const known = new WeakSet<pg.PoolClient>();

    pool.on('acquire', client => {
      if (known.has(client)) return;
      known.add(client);
      client.on('notice', ({ message = '' }) => message.startsWith('duration') && report(readingOf(message)));
      void client.query(explainToClient);
    });
  },
};

interface PlanNode extends Record<'Actual Rows' | 'Actual Loops' | 'Shared Hit Blocks' | 'Shared Read Blocks', number> {
  readonly 'Node Type': string;
  readonly 'Relation Name'?: string;
  readonly 'Index Name'?: string;
  readonly 'Rows Removed by Filter'?: number;
  readonly 'Rows Removed by Join Filter'?: number;
  readonly Plans?: readonly PlanNode[];
}

function readingOf(message: string): Reading {
  const explained = JSON.parse(message.slice(message.indexOf('{'))) as {
    'Query Text': string;
    Plan: PlanNode;
    JIT?: object;
  };
  const scans = nodesOf(explained.Plan).filter(isScanOfTable);
  const rows = sum(scans.map(rowsOf));
  const buffers = sum(scans.map(node => node['Shared Hit Blocks'] + node['Shared Read Blocks']));
  const plan = scans.map(
    node => `${node['Node Type']} ${node['Index Name'] ?? node['Relation Name']}: ${rowsOf(node)}`,
  );

  const rejectedPairs = sum(nodesOf(explained.Plan).map(node => node['Rows Removed by Join Filter'] ?? 0));

  return {
    statement: explained['Query Text'],
    cost: rows + buffers,
    rows,
    rejectedPairs,
    isCompiled: 'JIT' in explained,
    plan: plan.join(', '),
  };
}

function nodesOf(node: PlanNode): PlanNode[] {
  return [node, ...(node.Plans ?? []).flatMap(nodesOf)];
}

function isScanOfTable(node: PlanNode): boolean {
  return node['Node Type'].endsWith('Scan') && (node['Index Name'] ?? node['Relation Name']) !== undefined;
}

function rowsOf(node: PlanNode): number {
  return (node['Actual Rows'] + (node['Rows Removed by Filter'] ?? 0)) * node['Actual Loops'];
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
