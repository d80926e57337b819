import { expect, test } from '@jest/globals';
import { withField } from '../../../src/core/job/submission.ts';
import { aClaim, anExecutor, aSubmission, sendMail, useJobs } from '../../support/builders.ts';
import { forEachDriver } from '../../support/orm.ts';
import { ended, keyOf, rescheduled, start, stored } from './given.ts';

/** Strings that a driver, a placeholder or a collation might misinterpret. */
const texts = {
  quotes: `it's "quoted" \`twice\``,
  backslashes: String.raw`C:\new\table \\ \' \u0041`,
  placeholders: '? ?? $1 :name @p0 %s {0} \\?',
  'dollar quotes': '$$ $body$ select 1; $body$',
  SQL: `'); drop table durable_job; --`,
  'line ends': 'a\r\nb\nc\rd\u2028e\u2029f',
  'control characters': '\u0001\u0008\u000b\u001f\u007f',
  'astral characters': '\u{1f600}\u{1f468}\u200d\u{1f469}\u200d\u{1f467} \u{10ffff}',
  'direction marks': '\u202eevil\u202c \u200f \ufeff',
  'escape sequences': String.raw`\u0000 \x00 %00`,
  composition: 'e\u0301 \u00e9 \ufb01',
  'white space': ' \t leading and trailing \u00a0 ',
  'numbers as text': '1e3',
  'null as text': 'null',
  'JSON as text': '{"a": [1, 2]}',
  'a name of every object': '__proto__',
};

forEachDriver(driver => {
  const on = useJobs(driver);

  test.each(Object.entries(texts))('every text column keeps its text byte for byte: %s', async (_, text) => {
    const json = JSON.stringify({ text, n: 0 }).replace('"n":0', '"n": 12345678901234567890.10');
    const labels = Object.fromEntries([[`x${text}`, text]]);
    const submission = withField(
      sendMail.createFromJson(json, { scope: text, queue: text, metadata: labels }),
      'uniqueKey',
      text,
    );
    const key = keyOf(submission);
    await on.store.register(anExecutor({ id: text, name: text, host: text }));

    await on.store.submit([submission]);
    on.clock.advance(1000);
    const [first] = (await on.store.claim(aClaim({ executorId: text, queues: [text] }))).attempts;
    await on.store.progress([{ ...first!, value: 1, message: text }]);
    await on.store.settle([rescheduled(first!, { error: text })]);
    const second = await start(on, key);
    await on.store.cancel(key, { reason: text, actor: text });
    const marked = await stored(on, key);
    await on.store.settle([ended(second, 'failed', { error: text, progress: { value: 2, message: text } })]);
    await on.store.resurrect(key, { repair: sendMail.createFromJson(json), queue: `${text}!`, actor: text });
    const third = await start(on, key);
    await on.store.settle([ended(third, 'failed')]);
    await on.store.markSucceeded(key, { resultRef: text, actor: text });

    expect(first).toMatchObject({ scope: text, queue: text, payload: json, metadata: labels });
    expect(marked.job).toMatchObject({ last_error: text, cancel_reason: text, changed_by: text });
    expect(third.payload).toBe(json);
    const { job, attempts } = await stored(on, key);
    expect(job).toMatchObject({
      ...{ scope: text, unique_key: text, queue: `${text}!`, initial_queue: text, metadata: JSON.stringify(labels) },
      ...{ payload: json, payload_override: json, result_ref: text, changed_by: text },
    });
    expect(attempts).toMatchObject([
      { executor_id: text, progress_message: text, error: text },
      { progress_message: text, error: text },
      {},
    ]);
    const again = await on.store.submit([aSubmission(), submission]);
    expect(again.map(({ matched }) => matched)).toEqual(['none', 'identity']);
  });
});
