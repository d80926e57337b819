import type { Sent } from './setup.ts';
import type { World } from './world.ts';

/** Lets the consumer store the messages as dead letters, fixes the application, and requests their replay. */
export async function replay(world: World, all: ReadonlyArray<Partial<Sent>>): Promise<Sent[]> {
  const letters = all.map(traits => world.send({ defect: 'rejected', ...traits }));
  await world.until('dead letters are stored', () => world.broker.unfinished());
  world.fix();
  world.replay();
  return letters;
}

export function times(length: number, traits: Partial<Sent>): Array<Partial<Sent>> {
  return Array.from({ length }, () => traits);
}

export function unprocessed({ rules }: World, letters: readonly Sent[]): Sent[] {
  return letters.filter(sent => !rules.fateOf(sent).hasEffect);
}
