// Each action happens once, to the rows that the user saw, when responses take 250 ms.
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { actionRules } from '../../src/dashboard/access/access.ts';
import { until } from '../support/until.ts';
import { cases } from './action-cases.mjs';
import { openEmptySite } from './empty-site.ts';
import { settled, stopAnimations } from './layout.mjs';
import { looksIn, stopClock } from './looks.mjs';
import { options, visit } from './visit.mjs';

const latencyMs = 250;

const mishaps = {
  'double-clicked': doubleClick,
  'resubmitted after Back': resubmitAfterBack,
  'clicked during a refresh': clickDuringRefresh,
};

/** The suite `browser` runs only these. `browser-actions` runs every case with every mishap. */
const sample = {
  'double-clicked': ['run-recurring', 'discard-all-dead-letters'],
  'resubmitted after Back': ['run-again', 'discard-selected-dead-letters'],
  'clicked during a refresh': ['resend-message', 'limit-queue'],
};

test('every action has a case', () => {
  assert.deepEqual(Object.keys(cases).sort(), Object.keys(actionRules).sort());
});

describe('an action happens once, to its own rows, and says so', { concurrency: 3 }, () => {
  for (const [action, variants] of Object.entries(cases)) {
    for (const [variant, given] of 'steps' in variants ? [['', variants]] : Object.entries(variants)) {
      for (const [name, mishap] of Object.entries(mishaps)) {
        if (!process.env.ALL_ACTIONS && !sample[name].includes(action)) continue;

        test([action, variant, name].filter(Boolean).join(', '), options, t => run(t, given, mishap));
      }
    }
  }
});

async function run(t, { changes = ['row-c'], notice = /row-c/, ...given }, mishap) {
  const network = { posts: 0, awaited: 0 };
  const site = await openEmptySite(t, { mayReadMessages: true }, async ({ method, url }) => {
    if (method === 'POST') network.posts++;
    if (!url.includes('asset=')) await setTimeout(latencyMs);
    await until(() => network.posts >= network.awaited);
  });
  for (const id of ['row-d', 'row-c', 'row-b']) await given.rows(site, id);

  await visit(site.address, async (page, open) => {
    /** Runs the submission, and checks what it has changed. Returns the rows from before it. */
    const expectChange = async submit => {
      const [before, entries] = [await rowsOf(site), await auditOf(site)];
      await submit();

      assert.match(await page.locator('main > .notice.good').textContent(), notice);
      assert.deepEqual(changedIds(before, await rowsOf(site)), changes);
      expectOneCall((await auditOf(site)).slice(entries.length), changes);
      return before;
    };
    await stopClock(page);
    await open(given.query);
    await mishap({ ...given, site, page, network, expectChange });
  });
}

/** The second click comes before the first response, however busy the machine is, and a third on the next page. */
async function doubleClick({ page, steps, network, expectChange }) {
  const place = await reachLast(page, steps);
  await stopAnimations(page);

  await expectChange(async () => {
    network.awaited = network.posts + 2;
    await page.mouse.click(...place);
    await until(() => network.posts === network.awaited - 1);
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await resultOn(page);

    await page.evaluate(() => addEventListener('click', ({ target }) => (window.clicked = target)));
    await page.mouse.click(...place);
    assert.equal(await page.evaluate(() => window.clicked.closest('a, button, summary, label, input')), null);
  });
}

/** The rows return to their old state, like a job that fails again, so that a repeat would have an effect. */
async function resubmitAfterBack({ site, page, steps, expectChange }) {
  const submit = async () => {
    await page.mouse.click(...(await reachLast(page, steps)));
    return resultOn(page);
  };
  let first;
  const before = await expectChange(async () => (first = await submit()));
  const copies = (await rowsOf(site)).filter(row => idOf(row) === 'copy');
  await restore(site, [...before, ...copies]);
  const [restored, entries] = [await rowsOf(site), await auditOf(site)];

  // A preview that answered a POST can't be fetched again, so the list takes its place.
  await page.goBack();
  const second = await submit();

  assert.ok(second.includes(first), `"${second}" repeats "${first}"`);
  assert.deepEqual(changedIds(restored, await rowsOf(site)), []);
  assert.deepEqual(await auditOf(site), entries);
}

/** A row arrives while the pointer rests on each control, and a refresh ends while the button is down. */
async function clickDuringRefresh({ site, page, steps, rows, expectChange }) {
  let arrivals = 0;
  const refresh = async () => {
    await rows(site, `row-a${9 - arrivals++}`);
    // Auto-refreshes share some results for four seconds, unless a page that was opened has renewed them.
    await (await fetch(page.url())).text();
    await looksIn(page, 5000);
  };

  for (const step of steps) {
    if (step.type) {
      await step.type(page);
      continue;
    }
    await page.mouse.move(...(await placeOf(page, step)));
    await refresh();
    await page.mouse.down();
    await refresh();

    if (step === steps.at(-1)) return expectChange(() => page.mouse.up().then(() => resultOn(page)));
    await page.mouse.up();
    await arrival(page, step);
  }
}

/** Takes all steps but the last, and returns the place of its button. */
async function reachLast(page, steps) {
  for (const step of steps.slice(0, -1)) {
    await (step.type?.(page) ?? page.mouse.click(...(await placeOf(page, step))));
    await arrival(page, step);
  }
  return placeOf(page, steps.at(-1));
}

async function arrival(page, { leadsTo }) {
  if (leadsTo === undefined) return;

  await leadsTo(page).waitFor({ state: 'attached' });
  await settled(page);
}

async function placeOf(page, { click }) {
  const { x, y } = await click(page).evaluate(control => {
    control.scrollIntoView({ block: 'nearest' });
    return control.getBoundingClientRect().toJSON();
  });
  return [x + 8, y + 8];
}

async function resultOn(page) {
  const text = await page.locator('main > .notice').textContent();
  await page.waitForLoadState();
  return text.trim();
}

/** The tables that actions change, with the column that names a row's item. */
const tables = {
  durable_job: 'id',
  durable_job_attempt: 'job_id',
  durable_job_step: 'job_id',
  durable_job_queue: 'name',
  durable_job_key: 'limit_key',
  durable_recurring_job: 'id',
  durable_outbox_message: 'id',
  durable_inbox_message: 'message_id',
  durable_inbox_content: 'message_id',
};

async function rowsOf({ orm }) {
  const rows = [];
  for (const table of Object.keys(tables)) {
    rows.push(...(await orm.em.fork().execute(`select * from ${table}`)).map(row => ({ table, row })));
  }
  return rows;
}

function changedIds(before, after) {
  const [old, current] = [before, after].map(rows => new Set(rows.map(row => JSON.stringify(row))));
  const changed = [...old.symmetricDifference(current)].map(text => JSON.parse(text));
  const byItem = new Map(changed.map(each => [each.row[tables[each.table]], idOf(each)]));

  return [...byItem.values()].sort();
}

function idOf({ table, row }) {
  const id = row[tables[table]];
  return /^(in-|of-)?row-\w+(-label)?$/.test(id) ? id : 'copy';
}

async function restore({ orm }, rows) {
  const em = orm.em.fork();
  await em.execute('pragma foreign_keys = off');
  for (const table of Object.keys(tables)) await em.execute(`delete from ${table}`);
  for (const { table, row } of rows) {
    const columns = Object.keys(row);
    const statement = `insert into ${table} (${columns.map(name => `"${name}"`)}) values (${columns.map(() => '?')})`;
    await em.execute(statement, Object.values(row));
  }
  await em.execute('pragma foreign_keys = on');
}

/** Oldest first. */
async function auditOf({ jobs }) {
  return (await jobs.admin.audit()).entries.toReversed();
}

/** A bulk call has an entry of its own, and may have one for each row. */
function expectOneCall(entries, changes) {
  const targets = entries.flatMap(({ target }) => target ?? []);

  assert.deepEqual(
    entries.filter(({ callId }) => callId === null).map(({ actor }) => actor),
    ['ann'],
  );
  assert.deepEqual(targets, [...new Set(targets)]);
  assert.deepEqual(
    targets.filter(target => target !== 'row-c' && !changes.includes(target)),
    [],
  );
}
