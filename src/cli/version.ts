import fs from 'node:fs';

/** This package's version. The relative path to `package.json` differs between `dist` and the sources. */
export function packageVersion(): string {
  const candidates = ['../package.json', '../../package.json'].map(url => new URL(url, import.meta.url));
  const manifests = candidates
    .filter(url => fs.existsSync(url))
    .map(url => JSON.parse(fs.readFileSync(url, 'utf8')) as { readonly name?: string; readonly version: string });

  return manifests.find(({ name }) => name === 'mikro-orm-jobs')!.version;
}
