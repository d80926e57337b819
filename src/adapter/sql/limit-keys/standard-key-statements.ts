import type { KeyFragments, KeyStatements } from '../claims/key-statements.ts';
import { scanKeys, sweepLanes } from '../claims/scan-keys.ts';
import { hasState } from '../has-state.ts';
import { newestOfLimitKeys } from '../jobs/newest-of-keys.ts';
import { Raw } from '../statement.ts';
import { dueKeys } from './find-keys.ts';
import { deleteUnusedKeys, isConfigured } from './key-settings.ts';
import { countBeforeInKey, keyStates, nthNewestStarts } from './key-states.ts';

/** The statements that PostgreSQL and SQLite share. They need partial indexes, and correlated subqueries that seek. */
export function standardKeyStatements(fragments: KeyFragments): Omit<KeyStatements, 'lockKeys' | 'claimJobs'> {
  return {
    scanKeys: (t, scan) => scanKeys(t, fragments, scan),
    sweepLanes: (t, lanes, jobs, now) => sweepLanes(t, fragments, lanes, jobs, now),
    newestOfLimitKeys,
    keyStates: (t, keys, startedUntil) => keyStates(t, keys, fragments.jsonArray, startedUntil),
    nthNewestStarts,
    dueKeys,
    countBeforeInKey,
    deleteUnusedKeys: (t, after, last) => deleteUnusedKeys(t, after, last, fragments.keyLock),
    predicates: {
      isConfigured,
      isRunning: hasState('j.state', 'running'),
      isIndexedStart: new Raw('length(limit_key) > 0'),
    },
  };
}
