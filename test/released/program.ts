import path from 'node:path';
import ts from 'typescript';
import { root } from './releases.ts';

/** Loads these modules with the project's compiler options. That takes seconds, so tests share one program. */
export function programOf(files: readonly string[]): ts.Program {
  const { config } = ts.readConfigFile(path.join(root, 'tsconfig.json'), ts.sys.readFile) as { config: object };
  const { options } = ts.parseJsonConfigFileContent({ ...config, include: [], files: [] }, ts.sys, root);

  return ts.createProgram(files, { ...options, types: ['node'] });
}

/** The names of a module's exports for which an editor shows no description. */
export function undocumentedExports(program: ts.Program, file: string): string[] {
  const checker = program.getTypeChecker();
  const isDocumented = (symbol: ts.Symbol) => {
    const declared = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    // Without a checker, the comment of a base type doesn't count.
    return declared.getDocumentationComment(undefined).length > 0;
  };

  return checker
    .getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!)
    .filter(symbol => !isDocumented(symbol))
    .map(({ name }) => name);
}
