import ts from 'typescript';
import { layers, type Layer } from './layers.ts';
import { importsIn, nodesOf, parse, type Import, type SourceTree } from './source-tree.ts';

export interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly peerDependencies?: Readonly<Record<string, string>>;
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional: boolean }>>;
}

/** Each rule returns one line per violation: the file, and the problem. */
export type Rule = (tree: SourceTree, manifest: Manifest) => string[];

/** The files that supply the real clock and randomness. */
const pureFolders = ['core', 'admin', 'adapter', 'executor', 'unit-of-work', 'memory', 'conformance', 'testing'].map(
  name => `src/${name}/`,
);
const clockFile = 'src/core/basics/clock.ts';
const rootFiles = ['src/jobs.ts', 'src/memory/memory-jobs.ts'];
const indexFile = 'src/index.ts';

export const everyFileHasALayer: Rule = tree =>
  [...tree.keys()].filter(file => layerOf(file) === undefined).map(file => `${file} belongs to no layer`);

export const importsPointOneWay: Rule = tree =>
  importsIn(tree).flatMap(found => {
    const from = layerOf(found.file);
    const to = found.target === null ? undefined : layerOf(found.target);
    const isAllowed = to === undefined || from === to || (from !== undefined && mayImport(from, to));

    return isAllowed ? [] : [`${found.file} imports ${found.specifier}: ${from?.name} may not import ${to.name}`];
  });

/** Reports one cycle for each import that closes one. */
export const importsFormNoCycle: Rule = tree => {
  const imports = new Map([...tree.keys()].map(file => [file, new Set<string>()]));
  importsIn(tree).forEach(({ file, target }) => target !== null && imports.get(file)!.add(target));
  const visited = new Set<string>();

  const cyclesFrom = (file: string, importers: readonly string[]): string[] => {
    if (importers.includes(file)) {
      return [[...importers.slice(importers.indexOf(file)), file].join(' imports ')];
    }
    if (visited.has(file)) {
      return [];
    }
    visited.add(file);

    return [...(imports.get(file) ?? [])].flatMap(target => cyclesFrom(target, [...importers, file]));
  };

  return [...tree.keys()].flatMap(file => cyclesFrom(file, []));
};

const storedTypes =
  /^(JobSnapshot|JobDetails|JobFamily|JobPage|AttemptSnapshot|TimelineEntry|StepSnapshot|JobLogLine|WhyWaiting|AuditEntry|DeadLetterGroup|DeadLetteredMessage|Control)$/;

/** Pages and commands neither mask for themselves nor hold a stored value: they read through `shownTo()`. */
export const operatorsReadOnlyWhatIsShown: Rule = tree => {
  const isOfOperator = (file: string) => /^src\/(dashboard|cli)\//.test(file);
  const masks = /^src\/(core\/redaction\/(?!json-text|options)|admin\/operator\/shown\/(job-values|\w+-mask))/;
  const masking = importsIn(tree).filter(({ file, target }) => isOfOperator(file) && masks.test(target ?? ''));
  // One gives the stored job to the application's own `links`, and the other narrows the API to its changes.
  const exempt = ['src/dashboard/options.ts', 'src/cli/commands/actions.ts'];
  const files = [...tree].filter(([file]) => isOfOperator(file) && !exempt.includes(file));
  const stored = files.flatMap(([file, text]) =>
    nodesOf(parse(file, text))
      .filter(ts.isImportSpecifier)
      .map(({ propertyName, name }) => (propertyName ?? name).text)
      .filter(name => storedTypes.test(name) || name === 'asShown')
      .map(name => `${file} imports ${name}`),
  );

  return [...masking.map(({ file, specifier }) => `${file} imports ${specifier}`), ...stored];
};

export const importsExist: Rule = tree =>
  importsIn(tree)
    .filter(({ target }) => target !== null && !tree.has(target))
    .map(({ file, specifier }) => `${file} imports ${specifier}, which is no source file`);

export const packagesAreListed: Rule = tree =>
  packagesIn(tree).flatMap(found => {
    const from = layerOf(found.file);
    const isListed =
      from?.packages.includes(found.specifier) ||
      (found.isTypeOnly && from?.packages.includes(`type ${found.specifier}`));

    return isListed ? [] : [`${found.file} imports ${found.specifier}: not a package of ${from?.name}`];
  });

export const packagesAreInstalledWithUs: Rule = (tree, { dependencies, peerDependencies, peerDependenciesMeta }) =>
  packagesIn(tree)
    // A file that is found at run time is no package; its layer lists it by this text.
    .filter(({ specifier }) => !/^(node:|pathToFileURL\()/.test(specifier) && !(packageOf(specifier) in { ...dependencies, ...peerDependencies, ...peerDependenciesMeta }))
    .map(({ file, specifier }) => `${file} imports ${specifier}, which users don't have`); // prettier-ignore

export const listedPackagesAreUsed: Rule = tree => {
  const found = packagesIn(tree).map(({ file, specifier }) => `${layerOf(file)?.path} imports ${specifier}`);

  return layers.flatMap(({ path, packages }) =>
    packages
      .map(name => name.replace('type ', ''))
      .filter(name => !found.includes(`${path} imports ${name}`))
      .map(name => `${path} imports no ${name}`),
  );
};

export const timeIsHandedIn: Rule = tree =>
  nodesIn(tree, file => pureFolders.some(folder => file.startsWith(folder)) && file !== clockFile)
    .filter(([, node]) => readsTheTime(node))
    .map(([file, node]) => `${file}:${lineOf(node)} reads the time: ${node.getText()}`);

export const chanceIsHandedIn: Rule = tree =>
  nodesIn(tree, file => !rootFiles.includes(file))
    .filter(([, node]) => ts.isPropertyAccessExpression(node) && node.getText() === 'Math.random')
    .map(([file, node]) => `${file}:${lineOf(node)} takes its own chances: Math.random`);

export const nothingIsExportedUnnamed: Rule = tree =>
  nodesIn(tree, () => true)
    .filter(([, node]) => ts.isExportDeclaration(node) && (node.exportClause === undefined || ts.isNamespaceExport(node.exportClause)))
    .map(([file, node]) => `${file}:${lineOf(node)} exports without names: ${node.getText()}`); // prettier-ignore

export const theIndexOnlyExports: Rule = tree =>
  [...tree]
    .filter(([file]) => file === indexFile)
    .flatMap(([file, text]) => parse(file, text).statements.map(statement => [file, statement] as const))
    .filter(([, statement]) => !ts.isExportDeclaration(statement) || statement.moduleSpecifier === undefined)
    .map(([file, statement]) => `${file}:${lineOf(statement)} is more than an export: ${statement.getText()}`);

export const filesAreNamedInKebabCase: Rule = tree =>
  [...tree.keys()].filter(file => !/^([a-z0-9]+(-[a-z0-9]+)*\/)+[a-z0-9]+(-[a-z0-9]+)*(\.entity)?\.ts$/.test(file));

function mayImport(from: Layer, to: Layer): boolean {
  return from.layers.some(
    name => to.name === name || (['core', 'adapter'].includes(name) && to.name.startsWith(`${name}/`)),
  );
}

function layerOf(file: string): Layer | undefined {
  return layers
    .filter(({ path }) => (path.endsWith('/') ? file.startsWith(path) : file === path))
    .sort((a, b) => b.path.length - a.path.length)[0];
}

function packagesIn(tree: SourceTree): Import[] {
  return importsIn(tree).filter(({ target }) => target === null);
}

/** `@scope/name/sub` is a part of `@scope/name`. */
function packageOf(specifier: string): string {
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');
}

function nodesIn(tree: SourceTree, isLookedAt: (file: string) => boolean): [string, ts.Node][] {
  return [...tree]
    .filter(([file]) => isLookedAt(file))
    .flatMap(([file, text]) => nodesOf(parse(file, text)).map((node): [string, ts.Node] => [file, node]));
}

function readsTheTime(node: ts.Node): boolean {
  if (ts.isNewExpression(node)) {
    return node.expression.getText() === 'Date' && (node.arguments ?? []).length === 0;
  }

  return (
    ts.isPropertyAccessExpression(node) && ['Date.now', 'performance.now', 'process.hrtime'].includes(node.getText())
  );
}

function lineOf(node: ts.Node): number {
  return node.getSourceFile().getLineAndCharacterOfPosition(node.getStart()).line + 1;
}
