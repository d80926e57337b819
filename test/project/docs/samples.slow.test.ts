import { expect, test } from '@jest/globals';
import ts from 'typescript';
import { compile } from './support/compile.ts';
import { codeIn, entries, samplePages, samplesOf, tablesOf, textOf } from './support/pages.ts';
import { filesOf } from './support/recipe-files.ts';

const wrong = 'await jobs.submit(sendReceipt.create({ orderId: 5 }));\nexport {};';
const recipeFiles = ['docs/bulk-calls.md', 'docs/encryption.md', 'docs/worker-threads.md'].flatMap(filesOf);
const { program, problems } = compile(samplePages, { ...Object.fromEntries(recipeFiles), 'wrong.md': wrong });

test('all samples compile', () => {
  expect(problems).toEqual([`wrong.md:1: Type 'number' is not assignable to type 'string'.`]);
});

test('every export has TSDoc', () => {
  const checker = program.getTypeChecker();
  const exported = Object.values(entries).flatMap(file =>
    checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!),
  );
  const undocumented = exported.filter(symbol => {
    const declared = symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;
    // Without a checker, the comment of a base type doesn't count.
    return declared.getDocumentationComment(undefined).length === 0;
  });

  expect(exported.length).toBeGreaterThan(100);
  expect(undocumented.map(({ name }) => name)).toEqual([]);
});

// They are fenced as `typescript`, which isn't compiled here, because they import each other.
test('the samples of docs/nextjs.md are files of the sample application', () => {
  const samples = samplesOf('docs/nextjs.md', 'typescript').map(({ code }) => `${code}\n`);
  const files = ['lib/orm.ts', 'lib/jobs.ts', 'instrumentation.ts', 'app/orders/route.ts'];

  expect(samples).toEqual(files.map(file => `// ${file}\n${textOf(`test/hosts/next/${file}`)}`));
});

test('docs/options.md has every option that the package takes, and no other', () => {
  const known = knownOptions();
  const tables = tablesOf('docs/options.md')
    .map(([headings = [], ...rows]) => ({
      types: codeIn(headings[0]),
      options: new Set(rows.flatMap(([first]) => codeIn(first))),
    }))
    .filter(({ types }) => types.length > 0);
  const listed = new Map(tables.map(({ types, options }) => [types.join(), [...options].sort()]));
  const expected = tables.map(({ types }): [string, string[]] => [
    types.join(),
    [...new Set(types.flatMap(type => known.get(type) ?? ['no such type']))].sort(),
  ]);

  expect([...known.keys()].filter(type => !tables.some(({ types }) => types.includes(type)))).toEqual([]);
  expect(Object.fromEntries(listed)).toEqual(Object.fromEntries(expected));
});

test('docs/options.md has the defaults of their docstrings', () => {
  const documented = typesOfOptions().flatMap(([type, properties]) =>
    properties.flatMap(property => {
      const tag = property.getJsDocTags().find(({ name }) => name === 'default');
      const [literal] = /^('[^']*'|-?[\d.]+|true|false)(?=$|[;,])/.exec(ts.displayPartsToString(tag?.text)) ?? [];
      return literal === undefined ? [] : [{ type, option: property.name, literal }];
    }),
  );
  const wrong = documented.filter(({ type, option, literal }) => {
    const rows = tablesOf('docs/options.md').find(([headings]) => codeIn(headings?.[0]).includes(type))!;
    const row = rows.slice(1).find(([options]) => codeIn(options).includes(option))!;
    return !row[1]!
      .replaceAll('`', '')
      .split(/[;,\s]+/)
      .includes(literal);
  });

  expect(documented.length).toBeGreaterThan(30);
  expect(wrong).toEqual([]);
});

function knownOptions(): Map<string, string[]> {
  return new Map(typesOfOptions().map(([type, properties]) => [type, properties.map(({ name }) => name)]));
}

/** Each options type with its options. Store options are documented on the page for store authors. */
function typesOfOptions(): Array<[string, ts.Symbol[]]> {
  const checker = program.getTypeChecker();
  const exported = Object.entries(entries)
    .filter(([entry]) => !/\/(conformance|store)$/.test(entry))
    .flatMap(([, file]) => checker.getExportsOfModule(checker.getSymbolAtLocation(program.getSourceFile(file)!)!))
    .filter(({ name }) => /(Options?|Filter)$|^(Identity|RateLimit|RetryPolicy|Retention|Message|Webhook)$/.test(name));

  return exported.map(symbol => {
    const isAlias = (symbol.flags & ts.SymbolFlags.Alias) !== 0;
    const type = checker.getDeclaredTypeOfSymbol(isAlias ? checker.getAliasedSymbol(symbol) : symbol);
    const variants = type.isUnion() ? type.types : [type];
    const properties = variants.flatMap(each => each.getProperties());
    return [symbol.name, properties.filter(({ name }, index) => properties.findIndex(p => p.name === name) === index)];
  });
}
