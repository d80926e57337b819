import fs from 'node:fs';
import path from 'node:path';

const folder = path.join(import.meta.dirname, '..');

/** Jest's test files, relative to `test`. */
export const testFiles = filesIn('');

/**
 * Selects test files by regular expressions, each for a folder (`steps/`) or for paths without `.test.ts` and `.slow` (`steps/replay`).
 *
 * @throws if one matches no file
 */
export function filesAt(...patterns) {
  return patterns.flatMap(pattern => {
    const expression = new RegExp(pattern.endsWith('/') ? `^${pattern}` : `^${pattern}(\\.slow)?\\.test\\.ts$`);
    const files = testFiles.filter(file => expression.test(file));
    if (files.length === 0) throw new Error(`No test file matches "${pattern}". Update test/suites.mjs.`);

    return files;
  });
}

/** The files whose source matches the regular expression. */
export function containing(files, expression) {
  return files.filter(file => expression.test(fs.readFileSync(path.join(folder, file), 'utf8')));
}

export function without(files, ...others) {
  return files.filter(file => !others.some(other => other.includes(file)));
}

function filesIn(prefix) {
  return fs.readdirSync(path.join(folder, prefix), { withFileTypes: true }).flatMap(entry => {
    const name = prefix + entry.name;
    if (entry.isDirectory()) return /^hosts$|(^|\/)(node_modules$|\.)/.test(name) ? [] : filesIn(`${name}/`);

    return name.endsWith('.test.ts') ? [name] : [];
  });
}
