// Builds the documentation site in site/dist, and checks its index, links and search.
//   [SITE_URL=<where it will be published>] npm run docs -- site [--serve]
import fs from 'node:fs';
import { parseArgs } from 'node:util';
import { retryDownload } from '../scripts/retry-download.ts';
import { report, run } from '../scripts/run.mjs';
import { linkProblems } from './links.mjs';
import { pagesFolder, siteFolder } from './locations.mjs';
import { indexProblems } from './manual.mjs';
import { writeApiReference, writeManual } from './write-pages.mjs';

const { values: flags } = parseArgs({ options: { serve: { type: 'boolean' } } });

report("the manual's index", indexProblems());
if (process.exitCode) process.exit();

// The site has its own packages, so that the repository's `npm ci` does not install them.
retryDownload("the site's packages", () => {
  run('npm', ['ci', '--include=dev', '--prefer-offline', '--no-audit', '--no-fund'], { cwd: siteFolder });
  run(process.execPath, ['../scripts/check-binaries.mjs'], { cwd: siteFolder });
});
const { build, serve } = await import('vitepress');
const { searchProblems } = await import('./search.mjs');

fs.rmSync(pagesFolder, { recursive: true, force: true });
writeManual();
writeApiReference();
await build(siteFolder);

report('links and search in site/dist', [...linkProblems(), ...(await searchProblems())]);
if (flags.serve) await serve({ root: siteFolder });
