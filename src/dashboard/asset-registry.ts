import { hash } from 'node:crypto';
import { icon, script, styles } from './assets.ts';

interface Asset {
  readonly type: string;
  readonly text: string;
  /** A content hash for the URL, so that browsers can cache the asset forever and still fetch an updated one. */
  readonly version: string;
}

const assets: Readonly<Record<string, Asset>> = {
  'client.js': asset('text/javascript; charset=utf-8', script),
  'styles.css': asset('text/css; charset=utf-8', styles),
  'icon.svg': asset('image/svg+xml', icon),
};

type AssetName = 'client.js' | 'styles.css' | 'icon.svg';

export function assetLink(name: AssetName): string {
  return `?asset=${name}&v=${assets[name]!.version}`;
}

export function assetNamed(name: string): Asset | undefined {
  return Object.hasOwn(assets, name) ? assets[name] : undefined;
}

function asset(type: string, text: string): Asset {
  return { type, text, version: hash('sha256', text, 'base64url').slice(0, 12) };
}
