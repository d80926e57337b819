import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { enableCompileCache, registerHooks, stripTypeScriptTypes } from 'node:module';
import path from 'node:path';

// A child process spends most of its start on resolving modules, stripping their types and compiling them, so each result is reused.
const caches = path.join(import.meta.dirname, '../../node_modules/.cache');
const folder = path.join(caches, 'stripped-types', process.version);
const resolutions = new Map();

enableCompileCache(path.join(caches, 'compiled'));

registerHooks({
  resolve(specifier, context, nextResolve) {
    const { parentURL, conditions } = context;
    if (!parentURL?.startsWith('file:') || ![...conditions].includes('import')) return nextResolve(specifier, context);

    // A path names the same module for every importer, and a package does so for all importers in one folder.
    const key = specifier.startsWith('.')
      ? new URL(specifier, parentURL).href
      : `${path.dirname(parentURL)} ${specifier}`;
    if (!resolutions.has(key)) resolutions.set(key, nextResolve(specifier, context));
    const { url, format } = resolutions.get(key);

    return { url, format, shortCircuit: true };
  },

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
