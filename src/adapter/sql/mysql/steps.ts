import { hasFlag, signalFlags } from '../../../core/job/steps.ts';
import { isOpenBatch, pendingMember, type OpenBatch } from '../batches.ts';
import { hashedKey } from '../job-row.ts';
import { sql, type Run } from '../statement.ts';
import {
  checkpointNames,
  hasEarlierCheckpoints,
  hasStepKey,
  isStepOf,
  locksJob,
  stepKeyColumns,
  storedKindOf,
  type CheckpointWrite,
  type StepStatements,
} from '../steps.ts';
import { names, unionAll } from '../syntax.ts';
import { columnsOf, type Numeric, type TableRow } from '../table-rows.ts';
import type { Tables } from '../tables.ts';
import { byPrimaryKey, hasKeyOf } from './fragments.ts';

export const mysqlSteps: StepStatements = {
  writeCheckpoint: (t, write) => run => writeCheckpoint(run, t, write),
  delete: (t, where) => sql`delete s from ${t.step} s ${byPrimaryKey} where ${where}`,

  // A correlated subquery would read and sort all members, so each batch gets its own query.
  probe: (t, batches) => async run => {
    const rows = await run(batches);
    const probes = rows.flatMap((row, index) => (row.scope === null ? [] : probeOf(t, row, index)));
    const found = probes.length === 0 ? [] : await run(unionAll(probes));
    const pending = new Map(found.map(row => [Number(row.batch), row.parent_id]));

    return rows.map((row, index) => ({ ...row, pending: pending.get(index) ?? null }));
  },

  savePosition: (t, batchId, memberId) => async run => {
    const rows = await run(sql`
      select ${names(stepKeyColumns)} from ${t.step} force index (durable_job_step_batch)
      where ${isOpenBatch(batchId)} for update skip locked
    `);

    return run(sql`update ${t.step} ${byPrimaryKey} set value = ${memberId} where ${hasKeyOf(stepKeyColumns, rows)}`);
  },
};

/** A handler's transaction may have an old snapshot, so this reads the job and the step with locks. */
async function writeCheckpoint(
  run: Run,
  t: Tables,
  write: CheckpointWrite,
): Promise<Array<TableRow<'job', 'cancel_requested_at'>>> {
  const { attempt, step, from, isInTransaction, now } = write;
  const { name, state, value, deadline, total, batchId, startedAt = now } = step;
  const kind = storedKindOf(step);
  const [scopeHash, jobId] = hashedKey(attempt);
  // The senders of a repeated signal lock its round before the job.
  if (step.kind === 'signal' && state === 'done' && hasFlag(step, signalFlags.repeated)) {
    await run(sql`select 1 from ${t.step} s where ${isStepOf(t, [scopeHash, jobId])} and s.name = ${name} for update`);
  }
  const [job] = await run(sql`
    select ${columnsOf('job', ['created_at', 'cancel_requested_at'])} from ${t.job} j ${byPrimaryKey}
    where scope_hash = ${scopeHash} and id = ${jobId} and attempt_token = ${attempt.token}
      and ${hasEarlierCheckpoints(t, write)}
    ${locksJob(write) ? sql`for update` : sql``}
  `);
  if (job === undefined || (isInTransaction && job.cancel_requested_at !== null)) {
    return [];
  }

  const jobCreatedAt = Number(job.created_at);
  const insert = t.syntax.insertNew({
    table: t.step,
    columns: checkpointNames,
    rows: [[scopeHash, jobId, jobCreatedAt, name, kind, state, value, deadline, total, batchId, startedAt, now]],
    returning: ['name'],
  });
  const isRepeated = sql`or (s.kind = ${kind} and s.state = ${state} and coalesce(s.value, '') = ${value ?? ''})`;
  const update = t.syntax.update({
    table: t.step,
    alias: 's',
    key: stepKeyColumns,
    set: { kind, state, value, deadline, total, batch_id: batchId, updated_at: now },
    where: sql`
      ${hasStepKey({ scopeHash, jobId, jobCreatedAt, name })} and (s.state = ${from} ${isInTransaction ? sql`` : isRepeated})
    `,
  });

  return (await run(insert)).length > 0 || (await run(update)).length > 0 ? [job] : [];
}

function probeOf(t: Tables, { scope_hash, batch_id, position }: OpenBatch, index: number) {
  const batch = { scopeHash: sql`${scope_hash}`, id: sql`${batch_id}` };
  const from = position === null ? undefined : sql`${position}`;

  return sql<{
    batch: Numeric;
    parent_id: string | null;
  }>`select ${index} as batch, (${pendingMember(t, batch, from)}) as parent_id`;
}
