// Builds the package like `npm run build`, without declarations, into a folder: node build.ts FOLDER
import fs from 'node:fs';
import path from 'node:path';
import { build, type InlineConfig } from 'tsdown';
import config from '../../../../tsdown.config.ts';

const [folder = ''] = process.argv.slice(2);
fs.mkdirSync(folder, { recursive: true });
fs.copyFileSync('package.json', path.join(folder, 'package.json'));

const { esm } = (config as { readonly format: Readonly<Record<string, object>> }).format;
await build({
  ...(config as InlineConfig),
  format: { esm: { ...esm, dts: false } },
  config: false,
  outDir: path.join(folder, 'dist'),
  logLevel: 'error',
} as InlineConfig);
