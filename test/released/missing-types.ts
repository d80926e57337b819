import ts from 'typescript';
import { TypeComparison, type Rules } from './type-comparison.ts';

/** A module as it was released, and the file that is today's. */
export interface Pair {
  readonly released: string;
  readonly today: string;
}

/** For each pair of modules, one line for each breaking difference between the release and today. */
export function missingTypes(
  program: ts.Program,
  pairs: readonly Pair[],
  rules: Omit<Rules, 'isInternal'>,
): string[][] {
  const checker = program.getTypeChecker();
  const exportsOf = (file: string) => {
    const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
    return new Map(checker.getExportsOfModule(module).map(symbol => [symbol.name, exported(checker, symbol)]));
  };

  const named = new Set(pairs.flatMap(({ released }) => [...exportsOf(released).values()].map(({ symbol }) => symbol)));
  const comparison = new TypeComparison(checker, { ...rules, isInternal: symbol => !named.has(symbol) });

  return pairs.map(({ released, today }) => {
    const todays = exportsOf(today);
    const problems = [...exportsOf(released)].flatMap(([name, old]) => {
      const other = todays.get(name);
      return other ? differences(checker, comparison, old, other, name) : [`${name} is gone`];
    });

    return [...new Set(problems)];
  });
}

interface Exported {
  readonly symbol: ts.Symbol;
  /** Whether it is there at run time. */
  readonly isValue: boolean;
}

function exported(checker: ts.TypeChecker, symbol: ts.Symbol): Exported {
  const isTypeOnly = symbol.declarations?.some(
    declaration => ts.isExportSpecifier(declaration) && (declaration.isTypeOnly || declaration.parent.parent.isTypeOnly),
  );
  const itself = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;

  return { symbol: itself, isValue: !isTypeOnly && (itself.flags & ts.SymbolFlags.Value) !== 0 };
} // prettier-ignore

function differences(
  checker: ts.TypeChecker,
  comparison: TypeComparison,
  old: Exported,
  today: Exported,
  name: string,
): string[] {
  if (old.isValue) {
    const [value, todays] = [old, today].map(({ symbol }) => ({ type: checker.getTypeOfSymbol(symbol) }));
    return today.isValue ? comparison.problems(value!, todays!, 'gets', name) : [`${name} is only a type`];
  }

  // A type's variance is checked where a value uses it. Here only differences that break both directions count.
  const [type, todays] = [old, today].map(({ symbol }) => ({ type: checker.getDeclaredTypeOfSymbol(symbol) }));
  const [gets, gives] = (['gets', 'gives'] as const).map(way => comparison.problems(type!, todays!, way, name));

  return gets!.filter(problem => gives!.includes(problem));
}
