import { compileFunction } from 'node:vm';
import ts from 'typescript';
import { samplesOf } from './pages.ts';

/** The first sample of a page that contains this text. */
export function sampleWith(page: string, text: string): string {
  const sample = samplesOf(page).find(({ code }) => code.includes(text));
  if (sample === undefined) throw new Error(`No sample of ${page} contains "${text}".`);

  return sample.code;
}

/** Runs a sample in this process, with `scope` in place of its imports, and returns the value of the expression `result`. */
export function runSample<T = void>(code: string, scope: object, result = 'undefined'): Promise<T> {
  const body = code.replace(/^import [^;]*;|^export /gm, '');
  const script = ts.transpile(`async function sample() {\n${body}\nreturn ${result};\n}`, {
    target: ts.ScriptTarget.ES2022,
    experimentalDecorators: true,
  });

  return compileFunction(`${script}\nreturn sample();`, Object.keys(scope))(...Object.values(scope)) as Promise<T>;
}
