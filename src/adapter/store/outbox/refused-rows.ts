import { uptime } from '../../../core/basics/clock.ts';
import type { Micros } from '../../../core/basics/time.ts';
import type { OnRowRefused } from '../../../core/contracts/messages/outbox-store.ts';
import { isRowRejected } from '../../sql/database-errors.ts';
import type { Row } from '../../sql/statement.ts';

const skipFor: Micros = 60_000_000;
/**
 * With this many refused rows remembered, `write` throws instead of bisecting. That bounds the failed statements per
 * minute when every row is refused.
 */
const maxRows = 2000;

/** Remembers, for up to a minute, the messages whose change an application's constraint or trigger has rejected. */
export class RefusedRows {
  readonly #ids = new Set<string>();
  #since: Micros = 0;

  get ids(): ReadonlySet<string> {
    if (this.#ids.size > 0 && uptime.now() - this.#since > skipFor) {
      this.#ids.clear();
    }
    return this.#ids;
  }

  /** Writes all rows that the database accepts. A rejected batch is bisected and retried. */
  async write<T extends { readonly id: string }>(
    items: readonly T[],
    write: (items: readonly T[]) => Promise<Row[]>,
    onRefused: OnRowRefused | undefined,
  ): Promise<Row[]> {
    try {
      return await write(items);
    } catch (error) {
      if (!isRowRejected(error) || items.length === 0 || this.ids.size >= maxRows) {
        throw error;
      }
      if (items.length === 1) {
        this.#since = this.#ids.size === 0 ? uptime.now() : this.#since;
        this.#ids.add(items[0]!.id);
        onRefused?.(items[0]!.id, error);
        return [];
      }
    }

    const middle = Math.ceil(items.length / 2);
    const first = await this.write(items.slice(0, middle), write, onRefused);
    return [...first, ...(await this.write(items.slice(middle), write, onRefused))];
  }
}
