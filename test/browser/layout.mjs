import assert from 'node:assert/strict';
import fs from 'node:fs';
import { createRequire } from 'node:module';

const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export async function fits(page, name) {
  const [needed, there] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
  assert.ok(needed <= there, `${name} scrolls sideways: ${needed} of ${there}`);
}

/** Waits until the buttons of a page that an action has opened accept clicks. */
export function settled(page) {
  return page.evaluate(() =>
    Promise.all(
      document
        .querySelector('main')
        .getAnimations()
        .map(each => each.finished),
    ),
  );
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
