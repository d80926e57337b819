// Derives the CommonJS declarations from the ESM ones, and ships those that import no other package only once.
//
// A shared file is a `.d.cts`, which both formats can import under every `moduleResolution`. A file that imports a
// package, even indirectly, stays in both formats: under `node16`, a `.d.cts` can't import an ESM-only package such as
// MikroORM 7, and it would get the CommonJS types of a dual package.
import fs from 'node:fs';
import path from 'node:path';
import type { Rolldown } from 'tsdown';

/** Puts all shareable declarations in one chunk, so that none is duplicated for a neighbour that imports a package. */
export const sharedDeclarations: Rolldown.CodeSplittingGroup = {
  debugName: 'shared declarations',
  name: (id, graph) => {
    const module = graph.getModuleInfo(id);
    const importsOf = (each: string) => graph.getModuleInfo(each)?.importedIds ?? [];
    const isOurs = (each: string) => path.isAbsolute(each);
    const isShareable = id.endsWith('.d.ts') && !module?.isEntry && !reachesPackage(id, importsOf, isOurs);

    return isShareable ? 'types.d' : null;
  },
};

/** Runs on the finished build, whose declarations are all `.d.mts`. */
export function shareDeclarations(folder: string, entries: readonly string[]): void {
  const names = fs.readdirSync(folder).flatMap(file => /^(.+)\.d\.mts$/.exec(file)?.[1] ?? []);
  const texts = new Map(names.map(name => [`./${name}.mjs`, fs.readFileSync(`${folder}/${name}.d.mts`, 'utf8')]));
  const importsOf = (file: string) => [...texts.get(file)!.matchAll(specifiers)].map(([specifier]) => specifier);
  const isOurs = (file: string) => texts.has(file);
  const isShared = (file: string) => isOurs(file) && !reachesPackage(file, importsOf, isOurs);
  const asCommonJs = (file: string) => file.replace(/\.mjs$/, '.cjs');

  for (const name of names) {
    const file = `./${name}.mjs`;
    const withCommonJs = (applies: (file: string) => boolean) =>
      unindented(
        texts.get(file)!.replace(specifiers, specifier => (applies(specifier) ? asCommonJs(specifier) : specifier)),
      );

    fs.writeFileSync(`${folder}/${name}.d.cts`, withCommonJs(isOurs));
    if (!isShared(file)) fs.writeFileSync(`${folder}/${name}.d.mts`, withCommonJs(isShared));
    else if (entries.includes(name)) fs.writeFileSync(`${folder}/${name}.d.mts`, `export * from "./${name}.cjs";\n`);
    else fs.rmSync(`${folder}/${name}.d.mts`);
  }
}

/** Like the code. The indentation inside a doc comment follows its `*`, and so stays. */
function unindented(text: string): string {
  return text.replace(/^ +/gm, '');
}

/** What import and export statements and `import()` types name. Doc comments start with another character. */
const specifiers = /(?<=^(?:import|export) (?:.* from )?"|^(?! *\/?\*).*\bimport\(")[^"]+/gm;

function reachesPackage(
  start: string,
  importsOf: (id: string) => readonly string[],
  isOurs: (id: string) => boolean,
): boolean {
  const reached = new Set([start]);
  for (const id of reached) {
    if (!isOurs(id)) return true;
    for (const imported of importsOf(id)) reached.add(imported);
  }

  return false;
}
