import { expect, test } from '@jest/globals';
import fs from 'node:fs';
import { isBuiltin } from 'node:module';
import path from 'node:path';
import ts from 'typescript';

const root = path.join(import.meta.dirname, '../../..');

// An undeclared package resolves only as long as another package depends on it and npm hoists it.
test('every imported package is declared in a package.json above the importing file', () => {
  // The sample applications are installed outside the repository, with their own dependencies.
  const excluded = ['test/hosts', '**/dist'];
  const included = ['*', 'bench', 'examples', 'migrations', 'scripts', 'src', 'test'];
  const files = ts.sys.readDirectory(root, ['.ts', '.mts', '.cts', '.js', '.mjs', '.cjs'], excluded, included);

  const undeclared = files.flatMap(file => {
    const declared = packagesDeclaredFor(path.dirname(file));

    return packagesImportedBy(file)
      .filter(name => !declared.includes(name))
      .map(name => `${path.relative(root, file)} imports ${name}`);
  });

  expect(files).toEqual(expect.arrayContaining([import.meta.filename, path.join(root, 'jest.config.mjs')]));
  expect(undeclared).toEqual([]);
});

function packagesDeclaredFor(folder: string): string[] {
  // scripts/install-kafka.ts links Confluent's client into the root's node_modules.
  const inherited = folder === root ? ['@confluentinc/kafka-javascript'] : packagesDeclaredFor(path.dirname(folder));
  const manifest = path.join(folder, 'package.json');
  if (!fs.existsSync(manifest)) return inherited;

  const { name, dependencies, devDependencies } = JSON.parse(fs.readFileSync(manifest, 'utf8'));
  return [...inherited, name, ...Object.keys({ ...dependencies, ...devDependencies })];
}

function packagesImportedBy(file: string): string[] {
  return ts
    .preProcessFile(fs.readFileSync(file, 'utf8'), true, true)
    .importedFiles.map(({ fileName }) => fileName)
    .filter(specifier => !specifier.startsWith('.') && !isBuiltin(specifier))
    .map(specifier => specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/'));
}
