// The dashboard in a real browser: by mouse, by keyboard, on a phone, without scripts, and with hostile text.
//   npm test -- --suite browser
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { addresses } from './addresses.mjs';
import { fail, note, openEmptySite } from './empty-site.ts';
import { accessibilityProblems, fits } from './layout.mjs';
import { closeSites, executablePath, openSite } from './open.mjs';
import { options, visit } from './visit.mjs';

const sites = {};

before(async () => {
  if (!executablePath) return;
  [sites.shop, sites.hostile] = await Promise.all([openSite(), openSite('--hostile')]);
});
after(closeSites);

/** The small forms that buttons open. */
async function panelsFit(page, name) {
  const besideTheScreen = await page.evaluate(() => {
    return [...document.querySelectorAll('.drop')].flatMap(drop => {
      drop.open = true;
      const { left, right } = drop.querySelector('.panel').getBoundingClientRect();
      drop.open = false;
      return left < 0 || right > innerWidth ? [drop.querySelector('summary').textContent] : [];
    });
  });
  assert.deepEqual(besideTheScreen, [], name);
}

const byPointer = { press: element => element.click(), write: (element, text) => element.fill(text) };
const byKeyboard = {
  press: async element => {
    await tabTo(element);
    await pressEnter(element.page());
  },
  write: async (element, text) => {
    await tabTo(element);
    await element.page().keyboard.press('ControlOrMeta+A');
    await element.page().keyboard.insertText(text);
  },
};

/** Unlike `page.keyboard`, a locator waits for the navigation, so that the next step can't act on the old page. */
function pressEnter(page) {
  return page.locator(':focus').press('Enter');
}

async function tabTo(element) {
  await element.waitFor();
  for (let tabs = 0; tabs < 150; tabs++) {
    if (await element.evaluate(it => it === document.activeElement)) return;
    await element.page().keyboard.press('Tab');
  }
  throw new Error(`The keyboard doesn't reach ${element}`);
}

const ways = {
  'by mouse': [byPointer],
  'by keyboard alone': [byKeyboard],
  'on a phone': [byPointer, { viewport: { width: 360, height: 740 } }],
  'without scripts': [byPointer, { javaScriptEnabled: false }],
};

// Orders whose cards were declined: three for each way.
Object.entries(ways).forEach(([way, [{ press, write }, context]], index) => {
  const [again, edited, deleted] = [1, 2, 3].map(n => 11 * (3 * index + n));
  const flow = (name, use) => test(`${name}, ${way}`, options, () => visit(sites.shop, use, context));

  flow('a failed job is found and runs again', async (page, open) => {
    await open('');
    await write(page.getByRole('searchbox'), `order-${again}:receipt`);
    await pressEnter(page);
    await page.getByText('was cancelled because it depends on').waitFor();
    await press(page.getByRole('link', { name: `order-${again}:charge` }).first());
    await press(page.locator('summary', { hasText: 'Retry' }));
    await press(page.getByRole('button', { name: 'Retry' }));
    await page.getByText('The job was requeued').waitFor();
    await fits(page, 'the job');
  });

  flow("an order's failing message is found", async (page, open) => {
    await open('');
    await write(page.getByRole('searchbox'), 'order 42');
    await pressEnter(page);
    await press(
      page.getByRole('row').filter({ hasText: 'no account for CHF' }).getByRole('link', { name: '0197f3c2' }),
    );
    await page.getByText('"cardToken": "‹hidden').waitFor();
    await fits(page, 'the message');
  });

  flow('a payload is repaired, and keeps what it had', async (page, open) => {
    await open(`page=job&scope=&id=order-${edited}:charge`);
    await press(page.getByRole('link', { name: 'Edit…' }));
    const payload = page.getByLabel('Payload');
    const text = (await payload.inputValue()).replace(`"${edited}"`, `"</textarea>\\u0000 \\"  ${way}"`);
    await write(payload, text);
    await press(page.getByRole('button', { name: 'Save and retry' }));
    await page.locator('main > .notice.good').waitFor();
    await page.getByText('edited').first().waitFor();
    await open(`page=edit&scope=&id=order-${edited}:charge`);
    assert.equal(await payload.inputValue(), text);
    await fits(page, 'the form');
  });

  flow('failed jobs are deleted', async (page, open) => {
    await open(`page=jobs&view=failed&label=orderId%3D${deleted}`);
    await press(page.getByRole('link', { name: 'Delete all' }));
    await write(page.getByLabel('type the number'), '1');
    await press(page.getByRole('button', { name: /^Delete/ }));
    await page.getByText('deleted.').waitFor();
    await fits(page, 'the list');
  });

  test(`a group of failed jobs is deleted, and no other, ${way}`, options, async t => {
    const { address, jobs } = await openEmptySite(t);
    const errors = { a: 'no order 17', b: 'no order 18', c: 'the disk is full' };
    for (const [id, error] of Object.entries(errors)) await fail(jobs, note.create({}, { id }), error);

    await visit(
      address,
      async (page, open) => {
        await open('page=failed');
        await press(
          page
            .getByRole('row')
            .filter({ hasText: 'no order' })
            .getByRole('link', { name: /^Delete/ }),
        );
        await write(page.getByLabel('type the number'), '2');
        await fits(page, 'the question');
        await press(page.getByRole('button', { name: 'Delete 2 jobs' }));
        await page.getByText('deleted.').waitFor();
      },
      context,
    );

    assert.deepEqual(
      (await jobs.admin.list()).jobs.map(({ id }) => id),
      ['c'],
    );
  });

  flow('a queue is paused and goes on', async (page, open) => {
    await open('page=queues');
    const row = page.getByRole('row').filter({ hasText: 'exports' });
    await press(row.getByRole('button', { name: 'Pause' }));
    await page.getByText('The queue is paused.').waitFor();
    await press(row.getByRole('button', { name: 'Resume' }));
    await page.getByText('The queue was resumed.').waitFor();

    await press(page.locator('summary', { hasText: 'Pause another queue' }));
    await write(page.getByLabel('Queue name'), 'letters');
    await press(page.locator('.tools').getByRole('button', { name: 'Pause' }));
    await page.getByText('check the spelling of its name').waitFor();
    const empty = page.getByRole('row').filter({ hasText: 'letters' });
    await press(empty.getByRole('button', { name: 'Resume' }));
    await page.getByText('The queue was resumed.').waitFor();
    await fits(page, 'the list of queues');
  });

  flow('a limit key is looked up, overridden, paused and reset', async (page, open) => {
    await open('page=limits');
    await write(page.getByRole('textbox', { name: 'Limit key' }), `supplier:${index}`);
    await pressEnter(page);
    await page.getByText('not full, paused or overridden').waitFor();

    await press(page.locator('summary', { hasText: 'Set limits' }));
    await write(page.getByLabel('Rate limit'), '40 per minute');
    await press(page.getByRole('button', { name: 'Save limits' }));
    await page.getByRole('cell', { name: '40/1m' }).first().waitFor();
    await press(page.getByRole('button', { name: 'Pause' }));
    await page.getByText('The key is paused.').waitFor();
    await fits(page, 'the key');

    await press(page.getByRole('button', { name: 'Resume' }));
    await page.getByText('The key was resumed.').waitFor();
    await press(page.locator('summary', { hasText: 'Set limits' }));
    await press(page.getByRole('button', { name: 'Remove override' }));
    await page.getByText('not full, paused or overridden').waitFor();
  });
});

for (const width of [1280, 360]) {
  test(`every page fits and passes the accessibility checks, light and dark: ${width} px`, options, () =>
    visit(
      sites.shop,
      async (page, open) => {
        for (const [name, query] of Object.entries(addresses)) {
          await page.emulateMedia({ colorScheme: 'light' });
          assert.equal((await open(query)).status(), 200, name);
          await fits(page, name);
          await panelsFit(page, name);
          assert.deepEqual(await accessibilityProblems(page), [], name);

          // The dark scheme changes only colors.
          await page.emulateMedia({ colorScheme: 'dark' });
          assert.deepEqual(
            await accessibilityProblems(page, ['color-contrast', 'link-in-text-block']),
            [],
            `${name}, dark`,
          );
        }
      },
      // Otherwise colors would be read in the middle of a transition.
      { viewport: { width, height: 740 }, reducedMotion: 'reduce' },
    ),
  );
}

test('a relative time shows its timestamp on keyboard focus', options, () =>
  visit(sites.shop, async (page, open) => {
    await open('page=failed');
    const age = page.locator('td time').first();

    await tabTo(age);

    const shown = await age.evaluate(it => getComputedStyle(it, '::after').content);
    assert.ok(shown.includes(await age.getAttribute('datetime')), shown);
  }),
);

test('hostile text is not interpreted and does not overflow the layout', options, () =>
  visit(sites.hostile, async (page, open) => {
    await open('page=jobs');
    const jobs = await page.locator('td a.name').evaluateAll(all => all.map(link => link.search.slice(1)));
    const ofAttack = jobs.filter(query => query.includes('img'));
    assert.equal(ofAttack.length, 2);
    const opened = [...ofAttack, ...jobs.slice(-2)];
    const forms = opened.map(query => query.replace('page=job', 'page=edit'));
    const lists = Object.values(addresses).filter(query => !query.includes('&id='));
    for (const query of [...lists, addresses.message, ...opened, ...forms]) {
      await open(query);
      for (const width of [1280, 360]) {
        await page.setViewportSize({ width, height: 740 });
        await fits(page, `${query} at ${width} px`);
      }
      assert.equal(await page.locator('img, main script').count(), 0);
      assert.ok((await page.locator('main').textContent()).includes('<img src=x onerror=alert(1)>'), query);
    }
  }),
);
