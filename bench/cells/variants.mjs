/** What remains of a job that succeeded. Only ours has a choice. */
const kept = {
  ours: 'everything',
  'graphile-worker': 'nothing',
  'pg-boss': 'job',
  bullmq: 'job',
  plainjob: 'job',
  sidequest: 'job',
};

/**
 * A system with a setting: one row of a cell's table. `note` names what else is special about it. A variant with
 * `isMeasuredOnce` isn't repeated, because it is far from the best peer or isn't compared.
 */
export function variant(system, setting = 'default', { note, ...shape } = {}) {
  const name = [system, setting !== 'default' && setting, note].filter(Boolean).join(', ');
  return { name, system, setting, database: 'postgresql', keep: kept[system], ...shape };
}

export const ours = variant('ours');

/** Ten jobs at once, in the systems that can enqueue in the caller's transaction. */
export const tenAtOnce = [ours, variant('graphile-worker'), variant('pg-boss', 'batches of ten')];
