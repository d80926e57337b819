// Pins the newest releases of MikroORM 7 and 6 in the manifests and lock files that the tests use. Run `npm ci` afterwards.
import fs from 'node:fs';
import path from 'node:path';
import { root, run } from './run.mjs';

upgrade(root, 'devDependencies', 7);
upgrade(path.join(root, 'test/compat/mikro-orm-6'), 'dependencies', 6);

function upgrade(cwd, field, major) {
  edit(path.join(cwd, 'package.json'), ({ [field]: pinned }) => {
    const names = Object.keys(pinned).filter(name => name.startsWith('@mikro-orm/'));
    // The drivers require the exact version of the core. An override frees the CLI from that.
    const shared = newestOf(
      names.filter(name => name !== '@mikro-orm/cli'),
      major,
    );
    for (const name of names) pinned[name] = name === '@mikro-orm/cli' ? newestOf([name], major) : shared;

    // Tests and benchmarks must load the same copies of `kysely` and `better-sqlite3` as the driver.
    const ofDriver = JSON.parse(run('npm', ['view', `@mikro-orm/sqlite@${shared}`, 'dependencies', '--json']));
    for (const name of ['kysely', 'better-sqlite3']) pinned[name] &&= ofDriver[name] ?? pinned[name];
    console.log(`MikroORM ${shared}`);
  });
  // The peer dependencies of the locked versions would conflict with the new ones.
  edit(path.join(cwd, 'package-lock.json'), ({ packages }) => {
    for (const name of Object.keys(packages)) if (name.includes('/@mikro-orm/')) delete packages[name];
  });
  run('npm', ['install', '--package-lock-only', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd });
}

/** The newest stable version that all of the packages have. */
function newestOf(names, major) {
  return names
    .map(name => JSON.parse(run('npm', ['view', name, 'versions', '--json'])))
    .reduce((shared, versions) => shared.filter(version => versions.includes(version)))
    .filter(version => version.startsWith(`${major}.`) && !version.includes('-'))
    .sort((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .at(-1);
}

function edit(file, change) {
  const json = JSON.parse(fs.readFileSync(file, 'utf8'));
  change(json);
  fs.writeFileSync(file, `${JSON.stringify(json, null, 2)}\n`);
}
