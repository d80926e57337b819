// Writes each sample of the installed manual's recipes to the file that its first line names, so that the tests run the manual's code.
import fs from 'node:fs';

for (const page of process.argv.slice(2)) {
  for (const { file, code } of samplesOf(page)) {
    if (file === undefined) throw new Error(`A sample of ${page} doesn't begin with its file name:\n${code}`);
    fs.writeFileSync(file, code, { flag: 'wx' });
  }
}

// The recipe for Nest imports one file of this guide, whose other samples aren't whole files.
for (const { file, code } of samplesOf('docs/message-formats.md')) {
  if (file !== undefined) fs.writeFileSync(file, code, { flag: 'wx' });
}

function samplesOf(page) {
  const text = fs.readFileSync(`node_modules/mikro-orm-jobs/${page}`, 'utf8');
  return [...text.matchAll(/^```ts\n(.*?)^```/gms)].map(([, code]) => ({
    file: /^\/\/ ([\w.-]+\.ts)\n/.exec(code)?.[1],
    code,
  }));
}
