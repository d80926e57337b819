import path from 'node:path';
import ts from 'typescript';
import { entries, root, samplesOf, textOf } from './pages.ts';

/** Packages that some samples use and this repository doesn't have. */
const otherPackages = `
  declare module '@mikro-orm/nestjs' {
    export class MikroOrmModule { static forRoot(options: object): import('@nestjs/common').DynamicModule }
  }
  declare module '@nestjs/config' {
    export class ConfigService {
      constructor(settings?: Record<string, unknown>);
      get(name: string): any;
      getOrThrow(name: string): any;
    }
  }
  declare module '@mikro-orm/decorators/legacy' {
    export function Transactional(): MethodDecorator;
  }
  declare module '@nestjs/terminus' {
    export function HealthCheck(): MethodDecorator;
    export class HealthCheckService { check(indicators: Array<() => Promise<object>>): Promise<object> }
  }
`;

export interface Compiled {
  readonly program: ts.Program;
  /** The compile errors in the samples, as `page:line: problem`. */
  readonly problems: readonly string[];
}

/** The samples of these pages, and whatever else by name. The program also has the package's own entries. */
export function compile(
  pages: readonly string[],
  more: Readonly<Record<string, string>> = {},
  shop = 'test/project/docs/support/shop.ts',
): Compiled {
  const modules = new Map(
    [...pages.map((page): [string, string] => [page, moduleOf(page)]), ...Object.entries(more)].map(([name, text]) => [
      virtualPath(`${name}.ts`),
      text,
    ]),
  );
  const files = new Map([
    ...modules,
    [virtualPath('shop.d.ts'), globalsOf(shop)],
    [virtualPath('packages.d.ts'), otherPackages],
    // A tutorial's first sample is the module that its other programs import.
    ...pages
      .filter(page => page.endsWith('/tutorial.md'))
      .map(page => [virtualPath(page.replace('tutorial.md', 'shop.mts')), samplesOf(page)[0]!.code] as const),
  ]);
  const program = programOf(files);

  const problems = [...modules.keys()].flatMap(file => {
    const source = program.getSourceFile(file);
    return [...program.getSyntacticDiagnostics(source), ...program.getSemanticDiagnostics(source)].map(describe);
  });

  return { program, problems };
}

/** The shop's exports, as globals for every sample. */
function globalsOf(shop: string): string {
  const from = `import(${JSON.stringify(path.join(root, shop))})`;
  const exported = [...textOf(shop).matchAll(/^export (?:declare )?(const|class|interface) (\w+)/gm)];

  return [
    ...exported.flatMap(([, kind, name]) => [
      ...(kind === 'interface' ? [] : [`declare const ${name}: typeof ${from}.${name};`]),
      ...(kind === 'const' ? [] : [`type ${name} = ${from}.${name};`]),
    ]),
    ...['orm', 'jobs', 'em', 'order'].map(name => `declare const ${name}: ${from}.Opened['${name}'];`),
    `type EntityManager = ${from}.EntityManager;`,
    `declare const Jobs: typeof ${from}.Jobs;`,
    `type Jobs<Em extends EntityManager = EntityManager> = ${from}.Jobs<Em>;`,
  ].join('\n');
}

/**
 * Joins a page's samples into one module, keeping their line numbers so that errors refer to the page. Each sample is a
 * block nested in the previous one, so it can use or shadow that sample's names.
 */
function moduleOf(page: string): string {
  const lines: string[] = [];
  const imports = new Set<string>();
  const samples = samplesOf(page);

  for (const { line, code } of samples) {
    while (lines.length < line - 1) lines.push('');
    lines.push('{', ...withoutModuleSyntax(code, imports).split('\n'));
  }

  return `${lines.join('\n')}\n${'}'.repeat(samples.length)}\n${[...imports].join('\n')}\nexport {};`;
}

/** Imports and exports aren't allowed in a block. */
function withoutModuleSyntax(code: string, imports: Set<string>): string {
  const file = ts.createSourceFile('sample.ts', code, ts.ScriptTarget.Latest, true);
  let text = code;
  const blank = (start: number, end: number, by = '') => {
    const kept = text.slice(start, end).replace(/[^\n]/g, ' ');
    text = text.slice(0, start) + by + kept.slice(by.length) + text.slice(end);
  };

  for (const statement of file.statements) {
    if (ts.isImportDeclaration(statement)) {
      namesIn(statement).forEach(name => imports.add(name));
      blank(statement.getStart(), statement.end);
    } else if (ts.isExportDeclaration(statement)) {
      imports.add(statement.getText());
      blank(statement.getStart(), statement.end);
    } else if (ts.isExportAssignment(statement)) {
      blank(statement.getStart(), statement.expression.getStart(), 'void');
    } else if (ts.canHaveModifiers(statement)) {
      const modifier = ts.getModifiers(statement)?.find(({ kind }) => kind === ts.SyntaxKind.ExportKeyword);
      if (modifier !== undefined) blank(modifier.getStart(), modifier.end);
    }
  }

  return text;
}

/** One import for each name, because several samples may import it. */
function namesIn({ importClause, moduleSpecifier }: ts.ImportDeclaration): string[] {
  const from = `from ${moduleSpecifier.getText()};`;
  const { name, namedBindings, phaseModifier } = importClause!;
  const type = phaseModifier === ts.SyntaxKind.TypeKeyword ? 'type ' : '';
  const named = namedBindings !== undefined && ts.isNamedImports(namedBindings) ? namedBindings.elements : [];

  return [
    ...(name === undefined ? [] : [`import ${name.text} ${from}`]),
    ...(namedBindings !== undefined && ts.isNamespaceImport(namedBindings)
      ? [`import ${namedBindings.getText()} ${from}`]
      : []),
    ...named.map(element => `import ${type}{ ${element.getText()} } ${from}`),
  ];
}

function programOf(files: ReadonlyMap<string, string>): ts.Program {
  const config = ts.readConfigFile(path.join(root, 'tsconfig.json'), ts.sys.readFile) as { config: object };
  const { options } = ts.parseJsonConfigFileContent({ ...config.config, include: [], files: [] }, ts.sys, root);
  const forSamples = {
    ...options,
    noImplicitReturns: false,
    noUnusedLocals: false,
    noUnusedParameters: false,
    erasableSyntaxOnly: false,
    experimentalDecorators: true, // as Nest needs them
    paths: Object.fromEntries(Object.entries(entries).map(([name, file]) => [name, [file]])),
  };
  const host = ts.createCompilerHost(forSamples);
  const { getSourceFile, fileExists } = host;
  host.fileExists = file => files.has(file) || fileExists(file);
  // Otherwise TypeScript doesn't look for files in folders that don't exist.
  delete host.directoryExists;
  host.getSourceFile = (file, version) => {
    const text = files.get(file);
    return text === undefined ? getSourceFile(file, version) : ts.createSourceFile(file, text, version);
  };

  return ts.createProgram([...files.keys(), ...Object.values(entries)], forSamples, host);
}

function describe({ file, start, messageText }: ts.Diagnostic): string {
  const line = file === undefined ? 0 : file.getLineAndCharacterOfPosition(start ?? 0).line + 1;
  const name = path.relative(virtualPath(''), file?.fileName ?? '').replace(/\.ts$/, '');

  return `${name}:${line}: ${ts.flattenDiagnosticMessageText(messageText, '\n')}`;
}

/** Next to the sources, so that packages resolve. */
function virtualPath(file: string): string {
  return path.join(root, 'samples', file).replaceAll(path.sep, '/');
}
