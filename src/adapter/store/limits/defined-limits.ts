import type { LimitedDefinition } from '../../../core/contracts/limit-store.ts';
import type { Limit } from '../../../core/job/limit.ts';

type Definition = Pick<LimitedDefinition, 'name' | 'version'>;

/** The limits of the definitions that claims ask for. An executor sends the same array each time, so it is read once. */
export class DefinedLimits {
  readonly #byRequest = new WeakMap<readonly LimitedDefinition[], Map<string, Limit>>();

  /** Whether one of the lanes belongs to a definition with `limit`. */
  includeAny(definitions: readonly LimitedDefinition[], lanes: readonly Definition[]): boolean {
    const limits = this.#limitsOf(definitions);
    return limits.size > 0 && lanes.some(lane => limits.has(keyOf(lane)));
  }

  of(definitions: readonly LimitedDefinition[], lane: Definition): Limit | undefined {
    return this.#limitsOf(definitions).get(keyOf(lane));
  }

  #limitsOf(definitions: readonly LimitedDefinition[]): Map<string, Limit> {
    let limits = this.#byRequest.get(definitions);
    if (limits === undefined) {
      limits = new Map(definitions.flatMap(each => (each.limit ? [[keyOf(each), each.limit] as const] : [])));
      this.#byRequest.set(definitions, limits);
    }

    return limits;
  }
}

function keyOf({ name, version }: Definition): string {
  return `${name}\0${version}`;
}
