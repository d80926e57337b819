import type { EntityManager } from '@mikro-orm/core';
import { randomUUID } from 'node:crypto';
import type { HintListener } from '../../core/contracts/hint-channel.ts';

/** State shared by all `Jobs` instances on one ORM, so that a commit through one wakes the executors of the others. */
export interface LocalHints {
  readonly listeners: Set<HintListener>;
  /** The sender id in NOTIFY payloads. Notifications with this id were already delivered in process. */
  readonly sender: string;
}

const hintsOf = new WeakMap<object, LocalHints>();

export function localHintsOf(em: EntityManager): LocalHints {
  const driver = em.getDriver();
  const hints = hintsOf.get(driver) ?? { listeners: new Set(), sender: randomUUID() };
  hintsOf.set(driver, hints);

  return hints;
}
