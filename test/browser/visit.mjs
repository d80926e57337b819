import assert from 'node:assert/strict';
import { after, before } from 'node:test';
import { executablePath, openBrowser } from './open.mjs';

if (!executablePath) {
  const missing = 'Chromium is missing: install it, or name it in CHROMIUM_PATH.';
  if (process.env.REQUIRE_SERVERS) throw new Error(missing);
  console.log(missing);
}

export const options = { skip: !executablePath, timeout: 120_000 };
let browser;

before(async () => {
  if (executablePath) browser = await openBrowser();
});
after(() => browser?.close());

/** Page errors and requests to other hosts fail the test, unless they match `expected`. */
export async function visit(address, use, { expected, ...context } = {}) {
  const problems = [];
  const visitor = await browser.newContext({ viewport: { width: 1280, height: 800 }, ...context });
  const page = await visitor.newPage();
  page.setDefaultTimeout(15_000);
  page.on('console', message => message.type() === 'error' && problems.push(message.text()));
  page.on('pageerror', error => problems.push(error.message));
  page.on('dialog', dialog => {
    problems.push(`a script ran: ${dialog.message()}`);
    void dialog.dismiss();
  });
  page.on('request', request => {
    if (!request.url().startsWith(address)) problems.push(`asked for ${request.url()}`);
  });

  try {
    await use(page, query => page.goto(`${address}?${query}`));
    assert.deepEqual(
      problems.filter(problem => !expected?.test(problem)),
      [],
    );
  } finally {
    await visitor.close();
  }
}
