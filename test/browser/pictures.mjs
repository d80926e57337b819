// The pictures of the dashboard that the docs show. With a folder: every page there, light, dark and as on a phone.
//   npm run docs -- pictures [<folder>]
import fs from 'node:fs';
import path from 'node:path';
import { addresses } from './addresses.mjs';
import { openIncident } from './incident.mjs';
import { closeSites, openBrowser, openSite } from './open.mjs';

const folder = process.argv[2];
const forDocs = path.resolve(import.meta.dirname, '../../docs/pictures');

const address = await openSite('--today', '2026-12-24T14:02:00Z');
const browser = await openBrowser();

try {
  if (folder === undefined) await takeIncident();
  for (const colorScheme of ['light', 'dark']) {
    if (folder === undefined) {
      await take({ colorScheme, file: path.join(forDocs, `dashboard-${colorScheme}.png`), query: addresses.overview, height: 720 });
      await take({ colorScheme, file: path.join(forDocs, `timeline-${colorScheme}.png`), query: addresses['workflow-failed'], height: 820 });
      await take({ colorScheme, file: path.join(forDocs, `job-${colorScheme}.png`), query: addresses['job-logged'], height: 745 });
      continue;
    }
    for (const [name, query] of Object.entries(addresses)) {
      await take({ colorScheme, file: path.join(folder, `${name}-${colorScheme}.png`), query, fullPage: true });
      await take({ colorScheme, file: path.join(folder, `${name}-${colorScheme}-phone.png`), query, fullPage: true, width: 360 });
    }
  }
} finally {
  await browser.close();
  closeSites();
} // prettier-ignore

async function takeIncident() {
  let close;
  try {
    const { address, jobs } = await openIncident({ after: cleanup => (close = cleanup) });
    await jobs.inbox.replayAll({ consumers: ['shipping'] }, { limit: 'all' });
    await take({ site: address, file: path.join(forDocs, 'dead-letters.png'), query: 'page=messages', height: 570 });
  } finally {
    await close();
  }
}

async function take({ site = address, colorScheme, file, query, fullPage = false, width = 1200, height = 760 }) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  const context = await browser.newContext({ colorScheme, timezoneId: 'UTC', locale: 'en', viewport: { width, height } }); // prettier-ignore
  const page = await context.newPage();
  await page.goto(`${site}?${query}`);
  await page.screenshot({ path: file, fullPage, animations: 'disabled' });
  await context.close();
}
