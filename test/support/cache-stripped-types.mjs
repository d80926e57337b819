import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { registerHooks, stripTypeScriptTypes } from 'node:module';
import path from 'node:path';

// Stripping the types from `src` takes most of the time that a child process needs to start, so each result is kept on disk.
const folder = path.join(import.meta.dirname, '../../node_modules/.cache/stripped-types', process.version);

registerHooks({
  load(url, context, nextLoad) {
    if (context.format !== 'module-typescript') return nextLoad(url, context);

    return { format: 'module', source: stripped(url), shortCircuit: true };
  },
});

function stripped(url) {
  const source = fs.readFileSync(new URL(url), 'utf8');
  const file = path.join(folder, createHash('sha256').update(source).digest('hex'));
  if (fs.existsSync(file)) return fs.readFileSync(file, 'utf8');

  // Renamed into place, because children start side by side and may be killed at any moment.
  const code = stripTypeScriptTypes(source);
  fs.mkdirSync(folder, { recursive: true });
  fs.writeFileSync(`${file}.${process.pid}`, code);
  fs.renameSync(`${file}.${process.pid}`, file);

  return code;
}
