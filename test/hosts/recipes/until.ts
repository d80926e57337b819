import { setTimeout } from 'node:timers/promises';

/** Polls until the condition holds. The deadline only turns a hang into a failure. */
export async function until(holds: () => unknown): Promise<void> {
  const deadline = Date.now() + 420_000;

  while (!(await holds())) {
    if (Date.now() > deadline) throw new Error(`Still false: ${holds}`);
    await setTimeout(100);
  }
}
