import { spawnNode } from '../../../support/child.ts';

/**
 * Runs cells from a Jest test. They need a process of their own: Jest refuses MikroORM's dynamic imports in concurrent tests.
 *
 * @throws the report without the cells that passed, because the check's summary shows only an error's first lines
 */
export async function runMatrix(args: readonly string[]): Promise<string> {
  const child = spawnNode('test/faults/matrix/main.ts', args);
  const { code } = await child.exited;
  if (code !== 0) throw new Error(`${child.stdout().replaceAll(/^(ok|n\/a) .*\n/gm, '')}\n${child.stderr()}`);

  return child.stdout();
}
