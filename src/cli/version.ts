import fs from 'node:fs';

/** This package's version. The relative path to `package.json` differs between `dist` and the sources. */
export function ownVersion(): string {
  const places = ['../package.json', '../../package.json'].map(place => new URL(place, import.meta.url));
  const manifests = places
    .filter(place => fs.existsSync(place))
    .map(place => JSON.parse(fs.readFileSync(place, 'utf8')) as { readonly name?: string; readonly version: string });

  return manifests.find(({ name }) => name === 'mikro-orm-jobs')!.version;
}
