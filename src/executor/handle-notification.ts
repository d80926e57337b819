import type { DueLane, DueLanes, DueLaterHint, StoreHint } from '../core/contracts/claims.ts';
import type { AttemptWatcher } from './attempts/attempt-watcher.ts';
import type { Maintenance } from './maintenance/maintenance.ts';
import type { Scheduler } from './maintenance/scheduler.ts';
import type { UnservedWarning } from './maintenance/unserved-warning.ts';
import type { Poller } from './claims/poller.ts';

export interface NotificationTargets {
  readonly poller: Poller;
  readonly scheduler: Scheduler;
  readonly maintenance: Maintenance;
  readonly watcher: AttemptWatcher;
  readonly unserved: UnservedWarning;
  readonly serves: (lane: DueLane) => boolean;
  /** Whether all of a queue's own slots are in use. The executor polls for its jobs when one is freed. */
  readonly isFull: (queue: string) => boolean;
}

/** Dispatches a store notification (hint) to the executor component that handles it. */
export function handleNotification(parts: NotificationTargets, hint: StoreHint): void {
  const { poller, scheduler, maintenance, watcher } = parts;

  switch (hint.kind) {
    case 'due':
      return handleDue(parts, hint.lanes ?? (hint as DueLaterHint).laterLanes ?? 'anywhere');
    case 'recurring':
      return scheduler.wake();
    case 'room':
      return poller.capacityFreed();
    case 'cancel':
      return watcher.checkCancelRequest(hint.key);
    case 'missed':
      poller.wake('anywhere');
      scheduler.wake();
      maintenance.wake();
      watcher.readStatusSoon();
  }
}

function handleDue({ poller, unserved, serves, isFull }: NotificationTargets, lanes: DueLanes): void {
  if (lanes === 'anywhere') {
    return poller.wake(lanes);
  }

  const mine = lanes.filter(serves);
  const claimable = mine.filter(({ queue }) => !isFull(queue));
  if (claimable.length > 0) {
    poller.wake(claimable);
  }
  if (mine.length < lanes.length) {
    unserved.suspect(lanes.filter(lane => !serves(lane)));
  }
}
