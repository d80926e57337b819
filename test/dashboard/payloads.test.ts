import { describe, expect, test } from '@jest/globals';
import { compacted, indented } from '../../src/core/redaction/json-text.ts';
import { redacted } from '../../src/core/redaction/secrets.ts';
import { restored } from '../../src/admin/operator/shown/edit-payload.ts';
import { defineJob, type JobDetails } from '../../src/index.ts';
import { useJobs } from '../support/builders.ts';
import { forEachDriver } from '../support/orm.ts';
import { failJob } from './support/failed-job.ts';
import { fieldsIn } from './support/listed.ts';
import { fragments, RandomTexts } from './support/random-texts.ts';
import { textOf, Visitor } from './support/visitor.ts';

const note = defineJob<unknown>()({ name: 'note' });

test('any JSON text is masked, indented and restored without changing a token', () => {
  const job = { id: 'order-1' } as JobDetails;
  const random = new RandomTexts(1);

  for (let round = 0; round < 300; round++) {
    const { compact, spaced } = random.json();
    expect(compacted(spaced)).toBe(compact);
    expect(JSON.parse(indented(spaced))).toEqual(JSON.parse(spaced));

    for (const redact of ['none', 'secrets', 'all', (path: string) => path !== ''] as const) {
      const mask = (json: string) => redacted(json, redact, job);
      const { text } = mask(spaced);
      expect(restored(text, spaced, mask)).toBe(spaced);
      expect(compacted(restored(indented(text), spaced, mask))).toBe(compact);
    }

    const { text } = redacted(`{"token":${spaced.trim()},"open":${spaced}}`, 'secrets', job);
    expect(text).toBe(`{"token":"‹hidden /token›","open":${spaced}}`);
  }
});

forEachDriver(driver => {
  const on = useJobs(driver);
  const visitor = new Visitor(on, { definitions: [note], redact: 'none' });
  const random = new RandomTexts(2);
  const texts = [fragments.join(''), ...Array.from({ length: 15 }, () => random.text())];

  test('version 1.6, which reads the first `action` of a form, finds none that it knows', async () => {
    await failJob(on, note.create({ pwd: 'hunter22' }, { id: 'a' }));
    const page = { page: 'edit', scope: '', id: 'a' };
    const fields = fieldsIn(await visitor.get(page));

    expect(fields.action).toEqual(['v2', 'repair']);
    await visitor.post(page, { ...fields, priority: '7' });
    expect(await on.jobs.get('a')).toMatchObject({ priority: 7 });
  });

  test('any string stays text in lists, on the page of its job and in its form', async () => {
    const harmless = markupIn(await pagesWith('harmless', 'harmless'));

    for (const [index, text] of texts.entries()) {
      const pages = await pagesWith(text, `scope-${index}`);

      const foreign = [...markupIn(pages)].filter(name => !harmless.has(name));
      expect({ text, foreign }).toEqual({ text, foreign: [] });
      expect(pages.match(/<script/gi)).toHaveLength(5);
      expect(literalText(pages)).toContain(`(${text})`);
      expect(literalText(pages)).toContain(`"text": ${JSON.stringify(text)}`);
    }
  });

  test('the form of a job sends any string back unchanged', async () => {
    for (const [index, text] of texts.entries()) {
      const id = `job-${index}`;
      await failJob(on, note.create([1, { [text]: text }], { id }));

      await replaceFirstDigit({ page: 'edit', scope: '', id });

      expect((await on.jobs.get(id, { payload: true }))?.repairedPayload).toBe(JSON.stringify([2, { [text]: text }]));
    }
  });

  describe.each([
    ['400,000 levels deep', '['.repeat(400_000) + '1' + ']'.repeat(400_000)],
    ['of 1 MB', JSON.stringify(Array(499_000).fill(1))],
  ])('a stored payload %s', (_, payload) => {
    const at = { scope: '', id: 'large' };

    async function store(): Promise<void> {
      await on.jobs.submit(note.create(0, at));
      await on.orm.em.fork().execute('update durable_job set payload = ?', [payload]);
    }

    test("is truncated on its job's page, and omitted from its form", async () => {
      await store();

      const [page, form] = [await visitor.get({ page: 'job', ...at }), await visitor.get({ page: 'edit', ...at })];

      expect(page.text.length).toBeLessThan(250_000);
      expect(textOf(page.text)).toContain('Only the first 200,000 characters are shown.');
      expect(form.text.length).toBeLessThan(50_000);
      expect(literalText(form.text)).toContain('Edit the payload too');
    });

    test('is shown whole for editing on request, in a form that fits the limit', async () => {
      await store();

      const field = await fieldAt({ page: 'edit', ...at, payload: 'edit' });

      expect(field === payload).toBe(true);
    });
  });

  test('a large payload is edited through the link in its form', async () => {
    const lines = Array.from({ length: 1500 }, (_, index) => ({ sku: `sku-${index}`, amount: 1 }));
    await failJob(on, note.create([1, lines], { id: 'large' }));
    const { text } = await visitor.get({ page: 'edit', scope: '', id: 'large' });
    const [, link = ''] = /href="([^"]+)"\s*>Edit the payload too/.exec(text) ?? [];

    await replaceFirstDigit(Object.fromEntries(new URLSearchParams(literalText(link))));

    expect((await on.jobs.get('large', { payload: true }))?.repairedPayload).toBe(JSON.stringify([2, lines]));
  });

  async function fieldAt(address: Readonly<Record<string, string>>): Promise<string> {
    const [, field = ''] = /<textarea[^>]*>\n(.*?)<\/textarea/is.exec((await visitor.get(address)).text) ?? [];
    return literalText(field);
  }

  /** Changes the first 1 of the payload to 2, and sends the form as a browser does. */
  async function replaceFirstDigit(address: Readonly<Record<string, string>>): Promise<void> {
    const payload = (await fieldAt(address)).replace('1', '2').replaceAll('\n', '\r\n');
    await visitor.post(address, { action: 'repair', payload });
  }

  /** Fails a job with this text in its id, payload and error, and opens the five pages that show it or search for it. */
  async function pagesWith(text: string, scope: string): Promise<string> {
    const id = `job-${text.replace(/[^!-~]/g, '/').slice(0, 120)}`;
    await failJob(on, note.create({ text }, { id, scope }), { error: `Error: (${text})` });

    const answers = await Promise.all([
      visitor.get({ page: 'jobs', scope }),
      visitor.get({ page: 'jobs', scope, text }),
      visitor.get({ page: 'failed', scope }),
      visitor.get({ page: 'job', scope, id }),
      visitor.get({ page: 'edit', scope, id }),
    ]);
    expect({ text, statuses: answers.map(({ status }) => status) }).toEqual({ text, statuses: answers.map(() => 200) });

    return answers.map(answer => answer.text).join('');
  }
});

/** The names of all elements and attributes. */
function markupIn(pages: string): ReadonlySet<string> {
  const tags = pages.match(/<[^>]*>/g) ?? [];
  return new Set(tags.flatMap(tag => tag.replace(/="[^"]*"/g, '').match(/<?[^\s<>]+/g) ?? []));
}

/** The text of a page with its whitespace, and with invisible characters instead of their codes. */
function literalText(markup: string): string {
  return markup
    .replace(/<span class="unseen">U\+(\w+)<\/span>/g, (_, code: string) => String.fromCharCode(parseInt(code, 16)))
    .replace(/<[^>]*>/g, '')
    .replace(/&#(\d+);/g, (_, code: string) => String.fromCharCode(Number(code)));
}
