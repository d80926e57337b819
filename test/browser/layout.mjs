import assert from 'node:assert/strict';
import fs from 'node:fs';
import { createRequire } from 'node:module';

const axe = fs.readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

export async function fits(page, name) {
  const [needed, there] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
  assert.ok(needed <= there, `${name} scrolls sideways: ${needed} of ${there}`);
}

/** Checks all of axe's rules, or the named ones. */
export function accessibilityProblems(page, rules) {
  // Describing the nodes that pass takes longer than checking them.
  const options = { resultTypes: ['violations'], runOnly: rules };

  return page.evaluate(
    `${axe}; axe.run(${JSON.stringify(options)}).then(({ violations }) => violations.flatMap(({ id, nodes }) => nodes.map(({ html }) => id + ': ' + html.slice(0, 200))))`,
  );
}
