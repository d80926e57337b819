import { settlesWithin, sleep } from '../core/loops/waiting.ts';
import type { LeaseAccess } from '../unit-of-work/broker-call.ts';

const leaseMs = 20_000;
/** The rest of the lease allows for clocks that differ. */
const trustMs = 10_000;
const renewMs = 2000;
const releaseMs = 1000;
export const standbyPollMs = 500;

/** Lets one connection among a consumer's replicas act on their queue. No method rejects. */
export class ReceiverLease {
  readonly #row: LeaseAccess;
  readonly #onOutage: () => void;
  #trustedUntil: number | undefined;

  /** @param onOutage called when the database fails a take or a check, because a standby has no message that would notice it */
  constructor(row: LeaseAccess, onOutage: () => void) {
    this.#row = row;
    this.#onOutage = onOutage;
  }

  /** False also while its renewals fail, because another replica may have taken it by then. */
  get isHeld(): boolean {
    return performance.now() < (this.#trustedUntil ?? 0);
  }

  /** Whether any replica has it. True if the database can't tell. */
  isTaken(): Promise<boolean> {
    return this.#row.isTaken().catch(() => (this.#onOutage(), true));
  }

  async tryTake(): Promise<boolean> {
    if ((await this.#extend(() => this.#row.take(leaseMs))) === null) this.#onOutage();
    return this.isHeld;
  }

  /** Renews it until the signal is aborted. @returns false as soon as another replica has had it */
  async keep(signal: AbortSignal, onRenewed: () => void = () => {}): Promise<boolean> {
    for (await sleep(renewMs, signal); !signal.aborted; await sleep(renewMs, signal)) {
      const isOwn = await this.#extend(() => this.#row.endIn(leaseMs));
      if (isOwn === false) return false;
      if (this.isHeld) onRenewed();
    }

    return true;
  }

  /** If it fails, the lease expires. */
  async release(): Promise<void> {
    if (this.#trustedUntil === undefined) return;

    this.#trustedUntil = undefined;
    await settlesWithin(this.#row.endIn(0), releaseMs);
  }

  /** @returns null if the database has failed */
  async #extend(write: () => Promise<boolean>): Promise<boolean | null> {
    const beganAt = performance.now();
    const isOwn = await write().catch(() => null);
    if (isOwn !== null) this.#trustedUntil = isOwn ? beganAt + trustMs : undefined;

    return isOwn;
  }
}
