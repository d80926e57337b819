/** Stops the browser's clock, so that a page refreshes only in `looksIn()`. */
export async function stopClock(page) {
  // The fake clock has no navigation entries, by which the script tells a reload from Back.
  await page.addInitScript(() => (window.entriesByType = performance.getEntriesByType.bind(performance)));
  await page.clock.install({ time: 0 });
  await page.clock.pauseAt(new Date());
  await page.addInitScript(() => (performance.getEntriesByType = window.entriesByType));
  await page.addInitScript(recordLooks);
}

/**
 * Runs in the page, where "nothing was fetched" is known without waiting. The body is read beforehand, so that the
 * script has dealt with an answer in the same task in which its promise settles.
 */
function recordLooks() {
  const { fetch } = window;
  window.looks = [];
  window.fetch = (...args) => {
    const look = fetch(...args).then(async response => {
      const text = await response.text();
      return Object.assign(response, { text: async () => text });
    });
    window.looks.push(look);
    return look;
  };
}

/** Lets time pass, and counts the requests since the last call. */
export async function looksIn(page, ms) {
  await page.clock.runFor(ms);
  return page.evaluate(async () => (await Promise.allSettled(window.looks.splice(0))).length);
}
