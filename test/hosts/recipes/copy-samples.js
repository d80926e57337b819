// Writes each sample of the installed manual's recipes to the file that its first line names, so that the tests run the manual's code.
import fs from 'node:fs';

for (const page of process.argv.slice(2)) {
  const text = fs.readFileSync(`node_modules/mikro-orm-jobs/${page}`, 'utf8');

  for (const [, code] of text.matchAll(/^```ts\n(.*?)^```/gms)) {
    const [, file] = /^\/\/ ([\w.-]+\.ts)\n/.exec(code) ?? [];
    if (file === undefined) throw new Error(`A sample of ${page} doesn't begin with its file name:\n${code}`);
    fs.writeFileSync(file, code, { flag: 'wx' });
  }
}
