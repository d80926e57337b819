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

  const named = new Set(
    pairs.flatMap(({ released }) => [...exportsOf(program, released).values()].map(({ symbol }) => symbol)),
  );
  const comparison = new TypeComparison(checker, { ...rules, isInternal: symbol => !named.has(symbol) });

  return pairs.map(({ released, today }) => {
    const todays = exportsOf(program, today);
    const problems = [...exportsOf(program, released)].flatMap(([name, old]) => {
      const other = todays.get(name);
      return other ? differences(checker, comparison, old, other, name) : [`${name} is gone`];
    });

    return [...new Set(problems)];
  });
}

/** The members that an object literal of an exported type needs today, and didn't need in the release. Skips classes. */
export function newRequiredMembers(program: ts.Program, { released, today }: Pair): string[] {
  const checker = program.getTypeChecker();
  const todays = exportsOf(program, today);
  const requiredOf = ({ symbol }: Exported) =>
    checker
      .getPropertiesOfType(checker.getDeclaredTypeOfSymbol(symbol))
      .filter(({ flags }) => !(flags & ts.SymbolFlags.Optional))
      .map(({ name }) => name.replace(/@\d+$/, '')); // the name of a symbol key ends in a compiler id

  return [...exportsOf(program, released)].flatMap(([name, old]) => {
    const other = todays.get(name);
    if (other === undefined || old.symbol.flags & ts.SymbolFlags.Value) return [];

    const before = requiredOf(old);
    return requiredOf(other).flatMap(member => (before.includes(member) ? [] : `${name}.${member}`));
  });
}

function exportsOf(program: ts.Program, file: string): Map<string, Exported> {
  const checker = program.getTypeChecker();
  const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;

  return new Map(checker.getExportsOfModule(module).map(symbol => [symbol.name, exported(checker, symbol)]));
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
