import type { ExecutorSnapshot, Lane } from '../index.ts';

/**
 * The lanes (queue + name + version + priority) that no executor handles. Like `admin.unknown()`, but without a query.
 */
export function unservedLanes(lanes: readonly Lane[], executors: readonly ExecutorSnapshot[]): Lane[] {
  return lanes.filter(({ queue, name, version }) => {
    return !executors.some(
      ({ queues, definitions }) =>
        (queues?.includes(queue) ?? true) &&
        (definitions?.some(known => known.name === name && known.version === version) ?? true),
    );
  });
}
