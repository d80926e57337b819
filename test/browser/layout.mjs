import assert from 'node:assert/strict';
import fs from 'node:fs';
import { createRequire } from 'node:module';

const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export async function fits(page, name) {
  const [needed, there] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
  assert.ok(needed <= there, `${name} scrolls sideways: ${needed} of ${there}`);
}

/** Waits until every control accepts clicks. A locator's `click()` does that by itself, but `page.mouse` doesn't. */
export async function settled(page) {
  await page.waitForLoadState();
  await page.locator('main').evaluate(main => Promise.all(main.getAnimations().map(each => each.finished)));
}

/** Keeps the pages that follow from settling, until the returned function is called. */
export async function stopAnimations(page) {
  const session = await page.context().newCDPSession(page);
  await session.send('Animation.enable');
  await session.send('Animation.setPlaybackRate', { playbackRate: 0 });

  return () => session.send('Animation.setPlaybackRate', { playbackRate: 1 });
}

/** Checks all of axe's rules, or the named ones. */
export async function accessibilityProblems(page, rules) {
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(axe);
  await settled(page);

  // Describing the nodes that pass takes longer than checking them.
  return page.evaluate(async runOnly => {
    const { violations } = await window.axe.run({ resultTypes: ['violations'], runOnly });
    return violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => `${id}: ${html.slice(0, 200)}`));
  }, rules);
}
