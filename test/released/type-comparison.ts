import ts from 'typescript';

/** The direction in which a program uses a type: it `gets` the value from the library, or `gives` one to it. */
type Way = 'gets' | 'gives';

/** Where a value appears: a property, a parameter or a result. */
interface Slot {
  readonly type: ts.Type;
  /** Whether the value may be left out. */
  readonly isOptional?: boolean;
}

export interface Rules {
  /** Classes that were never exported by name, so their members were never public. */
  isInternal(type: ts.Symbol): boolean;
  /** Only the library creates these, so they may gain members, although programs pass them back. */
  readonly madeByUs: readonly string[];
  /** Unions that may gain members in later versions. One that has lost its alias is named by a member, in quotes. */
  readonly mayGrow: readonly string[];
}

const deferred =
  ts.TypeFlags.TypeParameter | ts.TypeFlags.IndexedAccess | ts.TypeFlags.Conditional | ts.TypeFlags.Substitution;
const nothing = ts.TypeFlags.Undefined | ts.TypeFlags.Void;
const anything = ts.TypeFlags.Any | ts.TypeFlags.Unknown;

/**
 * Reports what an old type offered that today's doesn't. `tsc` alone can't: it accepts a removed option, and an
 * argument that a method no longer takes.
 */
export class TypeComparison {
  readonly #checker: ts.TypeChecker;
  readonly #rules: Rules;
  readonly #found = new Map<ts.Type, Map<ts.Type, Partial<Record<Way, string[]>>>>();

  constructor(checker: ts.TypeChecker, rules: Rules) {
    this.#checker = checker;
    this.#rules = rules;
  }

  /** One line for each difference that a program would notice. */
  problems(old: Slot, today: Slot, way: Way, where: string): string[] {
    // What comes back as a function's own type parameter is what the program passed, whatever the constraint.
    if (way === 'gets' && isOfFunction(old.type) && isOfFunction(today.type)) return [];

    const [from, to] = way === 'gets' ? [today, old] : [old, today];
    if (this.#mayBeMissing(from) && !this.#mayBeMissing(to)) {
      return [`${where} ${way === 'gets' ? 'may be undefined' : 'is required'}`];
    }

    return this.#once(this.#known(old.type), this.#known(today.type), way, where);
  }

  /** Types refer to themselves: while a pair is being compared, it counts as equal. */
  #once(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    if (old === today) return [];
    const ofOld = this.#found.get(old) ?? new Map<ts.Type, Partial<Record<Way, string[]>>>();
    const known = ofOld.get(today) ?? {};
    this.#found.set(old, ofOld.set(today, known));

    known[way] ??= ((known[way] = []), this.#ofUnions(old, today, way, where));
    return known[way];
  }

  #ofUnions(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    const [from, to] = way === 'gets' ? [today, old] : [old, today];
    if (to.flags & (anything | ts.TypeFlags.Void) || from.flags & (ts.TypeFlags.Any | ts.TypeFlags.Never)) return [];

    const [before, now] = [this.#membersOf(old), this.#membersOf(today)] as const;
    if (before.length === 1 && now.length === 1) return this.#ofMembers(before[0]!, now[0]!, way, where);

    const names = [old.aliasSymbol?.name ?? where, ...before.flatMap(type => (type.isStringLiteral() ? `'${type.value}'` : []))];
    const mayGrow = way === 'gives' || names.some(name => this.#rules.mayGrow.includes(name));
    const differences = (old: ts.Type, today: ts.Type) => this.#ofMembers(old, today, way, where);
    // A program that no longer gets `null` has nothing to change; one that compares with a text that is gone doesn't compile.
    const isGone = (type: ts.Type) => way === 'gives' || type.isStringLiteral() || isObject(type);
    // `Duration` may gain spellings: a program can't enumerate its patterns. It is recognized by them, as `| undefined` drops an alias.
    const isDuration = (type: ts.Type) => this.#text(type).startsWith('`${number}');
    const added = before.some(isDuration) ? now.filter(type => !isDuration(type)) : now;

    return [
      ...before.filter(isGone).flatMap(old => this.#least(now, today => differences(old, today), old, `${where} is no longer`)),
      ...(mayGrow ? [] : added.flatMap(today => this.#least(before, old => differences(old, today), today, `${where} may also be`))),
    ];
  } // prettier-ignore

  /**
   * Empty if one of them fits. An object is compared with the most similar one, so that the message shows the actual
   * difference.
   */
  #least(others: ts.Type[], differences: (other: ts.Type) => string[], type: ts.Type, otherwise: string): string[] {
    const [least] = others
      .filter(other => isObject(other) === isObject(type) && this.#isList(other) === this.#isList(type))
      .map(differences)
      .sort((a, b) => a.length - b.length);

    return least && (least.length === 0 || isObject(type)) ? least : [`${otherwise} ${this.#text(type)}`];
  }

  #ofMembers(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    const [from, to] = way === 'gets' ? [today, old] : [old, today];
    if (!isObject(old) || !isObject(today)) {
      return this.#checker.isTypeAssignableTo(from, to) ? [] : [this.#another(old, today, where)];
    }
    if (this.#isList(old) && this.#isList(today)) return this.#ofLists(old, today, way, where);
    // A `Pick` that was written out has the same members under another symbol.
    const isWrittenOut = old.aliasSymbol?.name === 'Pick' && old.symbol !== today.symbol;
    if (isForeign(old) && !isWrittenOut) return this.#ofForeign(old, today, way, where);
    if (isInstance(old) && (way === 'gives' || this.#rules.isInternal(old.symbol))) return [];

    return [
      ...this.#ofFunctions(old.getCallSignatures(), today.getCallSignatures(), way, where),
      ...this.#ofFunctions(old.getConstructSignatures(), today.getConstructSignatures(), way, `new ${where}`),
      ...this.#ofProperties(old, today, way, where),
      ...this.#ofIndexes(old, today, way, where),
    ];
  }

  #ofLists(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    const [from, to] = way === 'gets' ? [today, old] : [old, today];
    if (this.#isReadonly(from) && !this.#isReadonly(to)) return [this.#another(old, today, where)];

    const [before, now] = [old, today].map(list => ({ type: this.#checker.getIndexTypeOfType(list, ts.IndexKind.Number)! }));
    return this.problems(before!, now!, way, `${where}[]`);
  } // prettier-ignore

  /** JavaScript's and MikroORM's types are the same on both sides, but may contain the library's types. */
  #ofForeign(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    const [from, to] = way === 'gets' ? [today, old] : [old, today];
    if (old.symbol !== today.symbol) {
      return this.#checker.isTypeAssignableTo(from, to) ? [] : [this.#another(old, today, where)];
    }

    const [before, now] = [old, today].map(type => this.#argumentsOf(type));
    return before!.flatMap((type, index) => this.problems({ type }, { type: now![index] ?? type }, way, where));
  }

  #ofFunctions(old: readonly ts.Signature[], today: readonly ts.Signature[], way: Way, where: string): string[] {
    return old.flatMap((signature, index) => {
      const each = today.map(other => this.#ofFunction(signature, other, way, where));

      return each.find(problems => problems.length === 0) ?? each[index] ?? [`${where} can't be called like that`];
    });
  }

  #ofFunction(old: ts.Signature, today: ts.Signature, way: Way, where: string): string[] {
    const [before, now] = [old, today].map(signature => this.#parametersOf(signature));
    const added = way === 'gets' ? now!.slice(before!.length).filter(({ isOptional }) => !isOptional) : [];

    return [
      ...before!.flatMap((parameter, index) => {
        const place = `${where}(${parameter.name})`;
        const other = now![index];
        return other ? this.problems(parameter, other, way === 'gets' ? 'gives' : 'gets', place) : [`${place} is gone`];
      }),
      ...added.map(({ name }) => `${where}(${name}) is required`),
      ...this.problems({ type: old.getReturnType() }, { type: today.getReturnType() }, way, `${where}()`),
    ];
  }

  #ofProperties(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    const [before, now] = [this.#propertiesOf(old), this.#propertiesOf(today)];
    const isOurs = this.#rules.madeByUs.includes(old.symbol?.name);
    const added = way === 'gives' && !isOurs ? [...now].filter(([name]) => !before.has(name)) : [];

    return [
      ...[...before].flatMap(([name, property]) => {
        const other = now.get(name);
        return other ? this.problems(property, other, way, `${where}.${name}`) : [`${where}.${name} is gone`];
      }),
      ...added.filter(([, slot]) => !this.#mayBeMissing(slot)).map(([name]) => `${where}.${name} is required`),
    ];
  }

  #ofIndexes(old: ts.Type, today: ts.Type, way: Way, where: string): string[] {
    return this.#checker.getIndexInfosOfType(old).flatMap(({ keyType, type }) => {
      const other = this.#checker.getIndexInfosOfType(today).find(info => info.keyType === keyType);
      return other ? this.problems({ type }, other, way, `${where}[]`) : [`${where}[] is gone`];
    });
  }

  /** Without symbols and private names, which no program writes. */
  #propertiesOf(type: ts.Type): Map<string, Slot> {
    const isPublic = (property: ts.Symbol) =>
      !/^(#|__[@#]|prototype$)/.test(property.name) &&
      !property.declarations?.some(declaration => ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier); // prettier-ignore

    return new Map(
      this.#checker
        .getPropertiesOfType(type)
        .filter(isPublic)
        .map(property => [
          property.name,
          {
            type: this.#checker.getTypeOfSymbol(property),
            isOptional: (property.flags & ts.SymbolFlags.Optional) !== 0,
          },
        ]),
    );
  }

  #parametersOf(signature: ts.Signature): Array<Slot & { readonly name: string }> {
    return signature.parameters.flatMap(parameter => {
      const type = this.#checker.getTypeOfSymbol(parameter);
      const { valueDeclaration: declared } = parameter;
      const isParameter = declared !== undefined && ts.isParameter(declared);
      if (isParameter && declared.dotDotDotToken && this.#checker.isTupleType(type)) {
        return this.#argumentsOf(type).map((type, index) => ({ name: `${parameter.name}[${index}]`, type }));
      }

      const isOptional = isParameter && Boolean(declared.questionToken ?? declared.initializer ?? declared.dotDotDotToken);
      return [{ name: parameter.name.replace(/^__\d+$/, '…'), type, isOptional }];
    });
  } // prettier-ignore

  #argumentsOf(type: ts.Type): readonly ts.Type[] {
    return this.#checker.getTypeArguments(type as ts.TypeReference);
  }

  #isList(type: ts.Type): boolean {
    return this.#checker.isArrayType(type) || this.#checker.isTupleType(type);
  }

  #isReadonly(list: ts.Type): boolean {
    return this.#text(list).startsWith('readonly ');
  }

  /** Excludes undefined, which is checked first. */
  #membersOf(type: ts.Type): ts.Type[] {
    const members = (type.isUnion() ? type.types : [type]).filter(({ flags }) => !(flags & nothing));

    return members.map(member => this.#known(member));
  }

  #mayBeMissing({ type, isOptional }: Slot): boolean {
    const parts = type.isUnion() ? type.types : [type];

    return (
      isOptional === true || parts.some(part => part.flags & (nothing | anything) || this.#isKnownToBeAnything(part))
    );
  }

  #isKnownToBeAnything(type: ts.Type): boolean {
    return (type.flags & ts.TypeFlags.IndexedAccess) !== 0 && (this.#known(type).flags & anything) !== 0;
  }

  /** What is known of a type that depends on a type parameter. */
  #known(type: ts.Type): ts.Type {
    return type.flags & deferred ? (this.#checker.getBaseConstraintOfType(type) ?? this.#checker.getUnknownType()) : type;
  } // prettier-ignore

  #another(old: ts.Type, today: ts.Type, where: string): string {
    return `${where} is ${this.#text(today)}, was ${this.#text(old)}`;
  }

  #text(type: ts.Type): string {
    return this.#checker.typeToString(type).slice(0, 200);
  }
}

function isObject({ flags }: ts.Type): boolean {
  return (flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) !== 0;
}

function isOfFunction(type: ts.Type): boolean {
  return type.isTypeParameter() && ts.isFunctionLike(type.symbol?.declarations?.[0]?.parent);
}

function isInstance(type: ts.Type): boolean {
  return Boolean((type.symbol?.flags ?? 0) & ts.SymbolFlags.Class) && type.getConstructSignatures().length === 0;
}

function isForeign({ symbol }: ts.Type): boolean {
  return symbol?.declarations?.[0]?.getSourceFile().fileName.includes('/node_modules/') ?? false;
}
