import type { JobKey } from '../../core/basics/job-key.ts';
import type { Micros } from '../../core/basics/clock.ts';
import type { Redo } from '../../core/contracts/step-store.ts';
import { isRedone } from '../../core/job/steps.ts';
import type { MemoryDatabase } from '../tables/memory-database.ts';

/** Implements `Redo`. Call it inside `atomically()`. */
export function redoSteps({ steps }: MemoryDatabase, key: JobKey, { redo }: Redo, now: Micros): void {
  for (const step of redo === undefined ? [] : steps.of(key).filter(({ name }) => isRedone(name, redo))) {
    if (step.kind === 'batch') {
      steps.put(key, { ...step, state: 'open', value: null, deadline: null, updatedAt: now });
    } else {
      steps.delete(key, step.name);
    }
  }
}
