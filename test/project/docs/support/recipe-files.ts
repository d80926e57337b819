import { afterAll } from '@jest/globals';
import fs from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import ts from 'typescript';
import { entries, root, samplesOf } from './pages.ts';

/** The samples of a page that are whole files, by the name in their first line, without its extension. */
export function filesOf(page: string): Array<[name: string, code: string]> {
  return samplesOf(page, 'typescript').map(({ code }) => [/^\/\/ (\S+)\.ts\n/.exec(code)![1]!, code]);
}

/** Builds the page's files in an application that lasts for the test file, and returns a function that imports one. */
export function buildRecipe(page: string): <Module>(file: string) => Promise<Module> {
  const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'mikro-orm-jobs-recipe-'));
  const write = (file: string, text: string) => fs.writeFileSync(path.join(folder, file), text);
  afterAll(() => fs.rmSync(folder, { recursive: true }));

  const library = 'node_modules/mikro-orm-jobs';
  fs.mkdirSync(path.join(folder, library), { recursive: true });
  write(`${library}/package.json`, '{ "exports": "./index.mjs" }');
  write(`${library}/index.mjs`, `export * from ${JSON.stringify(pathToFileURL(entries['mikro-orm-jobs']!))};`);
  fs.symlinkSync(path.join(root, 'node_modules/zod'), path.join(folder, 'node_modules/zod'), 'junction');

  write('package.json', '{ "type": "module" }');
  for (const [name, code] of filesOf(page)) {
    write(`${name}.js`, ts.transpile(code, { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ES2022 }));
  }

  return file => import(`${pathToFileURL(folder).href}/${file}`);
}
