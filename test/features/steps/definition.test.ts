import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob, defineWorkflow, InvalidOptionError, InvalidSubmissionError } from '../../../src/index.ts';
import { MemoryJobs } from '../../../src/memory/index.ts';

const define = (options: object) => defineWorkflow<null>()({ name: 'order', ...options });
const undo = defineJob<null>()({ name: 'undo' });
const long = 'x'.repeat(121);

test('a workflow has both `steps` and `signals`, and a job has neither', () => {
  const approved = z.string();

  expect(defineWorkflow({ name: 'a', schema: z.null(), steps: ['one'] })).toMatchObject({
    steps: ['one'],
    signals: {},
  });
  expect(define({ signals: { approved } })).toMatchObject({ steps: [], signals: { approved } });
  expect(define({ steps: [], result: true })).toMatchObject({ steps: [], signals: {}, result: true });
  expect(undo).not.toHaveProperty('steps');
  expect(undo).not.toHaveProperty('signals');
});

test('later changes to the options have no effect', () => {
  const steps = ['one'];
  const signals: Record<string, true> = { go: true };
  const definition = defineWorkflow<null>()({ name: 'a', steps, signals });

  steps.push('two');
  signals.stop = true;

  expect([definition.steps, definition.signals]).toEqual([['one'], { go: true }]);
  expect([definition.steps, definition.signals].every(Object.isFrozen)).toBe(true);
});

test('a workflow is requeued after an interruption, unless an option says otherwise', () => {
  const holding = defineWorkflow.withDefaults({ onInterrupt: 'hold' });

  expect(define({ steps: ['one'] }).create(null).onInterrupt).toBe('requeue');
  expect(define({ signals: { go: true } }).create(null).onInterrupt).toBe('requeue');
  expect(undo.create(null).onInterrupt).toBe('hold');
  expect(define({ steps: ['one'], onInterrupt: 'hold' }).create(null).onInterrupt).toBe('hold');
  expect(holding<null>()({ name: 'a', steps: ['one'] }).create(null).onInterrupt).toBe('hold');
});

test.each(['job', 'nothing'] as const)("a submission can't have `keep: '%s'`", keep => {
  const create = () => define({ signals: { go: true } }).create(null, { keep });

  expect(create).toThrow(InvalidSubmissionError);
  expect(create).toThrow('`keep` must be omitted for a workflow');
});

test.each<[title: string, options: object, message: string]>([
  ['a string for the steps', { steps: 'one' }, '`steps` must be an array of names'],
  ['null for the steps', { steps: null }, '`steps` must be an array of names'],
  ['an empty name', { steps: ['one', ''] }, '`steps[1]` must be 1 to 128 printable ASCII characters'],
  ['a name with a space', { steps: ['charge card'] }, "without spaces, got 'charge card'"],
  ['a long name', { steps: ['x'.repeat(129)] }, '`steps[0]` must be 1 to 128'],
  ['a hole in the list', { steps: new Array(1) }, '`steps[0]` must be 1 to 128'],
  ['a name with a suffix', { steps: ['charge:1'] }, 'add the suffix where you use it'],
  ['a repeated name', { steps: ['one', 'one'] }, "list each name once, got 'one'"],
  ['a list of signals', { signals: ['go'] }, '`signals` must be an object'],
  ['a Map of signals', { signals: new Map([['go', true]]) }, '`signals` must be an object'],
  ['one schema for all signals', { signals: z.object({ go: z.null() }) }, '`signals` must be an object'],
  ['a signal with a suffix', { signals: { 'go:1': true } }, 'add the suffix where you use it'],
  ['a signal without a schema', { signals: { go: false } }, '`signals.go` must be `true` or a Standard Schema'],
  ['a signal with the name of a step', { steps: ['go'], signals: { go: true } }, "`steps` lists too, got 'go'"],
  ['`keep`', { steps: ['one'], keep: 'job' }, '`keep` must be omitted for a workflow'],
  [
    'a string for the repeated signals',
    { signals: { go: true }, repeatedSignals: 'go' },
    '`repeatedSignals` must be an array',
  ],
  [
    'an undeclared repeated signal',
    { signals: { go: true }, repeatedSignals: ['toString'] },
    '`repeatedSignals[0]` must be a name that `signals` declares',
  ],
  ['a repeated signal without signals', { repeatedSignals: ['go'] }, '`repeatedSignals[0]` must be a name'],
  [
    'a repeated signal without room for its round',
    { signals: { [long]: true }, repeatedSignals: [long] },
    'at most 120 characters',
  ],
  ['a function for `onCancel`', { steps: [], onCancel: () => {} }, '`onCancel` must be a definition'],
  [
    'an `onCancel` with an `onFailure`',
    { steps: [], onCancel: define({ name: 'a', onFailure: undo }) },
    'no `onFailure` or `onCancel` itself',
  ],
  [
    'an `onCancel` with an `onCancel`',
    { steps: [], onCancel: define({ name: 'a', steps: [], onCancel: undo }) },
    'no `onFailure` or `onCancel` itself',
  ],
  ["an `onCancel` with the job's own name", { steps: [], onCancel: define({}) }, 'another name or version'],
  [
    'an `onCancel` with a limit',
    { steps: [], onCancel: define({ name: 'a', limit: { concurrency: 1 } }) },
    'unless it is also the `onFailure`',
  ],
  ['a misspelt option', { step: ['one'] }, 'Did you mean `steps`?'],
])('%s is refused', (_, options, message) => {
  expect(() => define(options)).toThrow(InvalidOptionError);
  expect(() => define(options)).toThrow(message);
});

describe.each([
  ['alone', defineJob],
  ['with defaults', defineJob.withDefaults({ queue: 'mail' }).withDefaults({ priority: 1 })],
])('defineJob() %s', (_, job) => {
  test.each<[string, unknown]>([
    ['steps', ['one']],
    ['steps', []],
    ['signals', { go: true }],
    ['repeatedSignals', ['go']],
    ['onCancel', undo],
  ])('refuses `%s` in each of its forms, and names defineWorkflow()', (option, value) => {
    for (const call of callsOf(job, { [option]: value })) {
      expect(call).toThrow(InvalidOptionError);
      expect(call).toThrow(`Unknown option \`${option}\`. Pass it to \`defineWorkflow()\`.`);
    }
  });
});

test.each(['shared', 'legacy'])("`entities: '%s'` is refused everywhere, with what to do instead", entities => {
  const defines = [defineJob, defineWorkflow, defineJob.withDefaults({}), defineWorkflow.withDefaults({})];

  for (const call of defines.flatMap(each => callsOf(each, { entities }))) {
    expect(call).toThrow(InvalidOptionError);
    expect(call).toThrow(/^Unknown option `entities`. Remove it, .* `defineWorkflow\(\)`/);
  }
});

test('a workflow has the marker without which an executor of 1.6 would share its entities and tenant', () => {
  expect(define({ steps: ['a'] })).toHaveProperty('entities', 'isolated');
});

test.each([undefined, 'legacy'])('a handler for shared steps from a copy of 1.6 (%s) is refused', entities => {
  const handlers = [{ definition: { ...define({ steps: ['a'] }), entities }, run() {} }];

  expect(() => new MemoryJobs().executor({ handlers })).toThrow(/"order" .* Use `defineWorkflow\(\)`/);
});

describe('defineWorkflow()', () => {
  const chained = defineWorkflow
    .withDefaults({ queue: 'mail', priority: 1, keep: 'job' })
    .withDefaults({ priority: 2, keep: 'nothing' });

  test.each([
    ['alone', defineWorkflow],
    ['with defaults', chained],
  ])('defines a workflow in each of its forms, %s', (_, workflow) => {
    const options = { name: 'a', steps: ['one'] } as const;
    const fields = { ...options, signals: {} };
    const result = z.string();

    expect(workflow<null>()(options)).toMatchObject(fields);
    expect(workflow<null, string>()({ ...options, result: true })).toMatchObject({ ...fields, result: true });
    expect(workflow({ ...options, schema: z.null() })).toMatchObject(fields);
    expect(workflow({ ...options, schema: z.null(), result })).toMatchObject({ ...fields, result });
    expect(workflow()({ name: 'a', signals: { go: true } })).toMatchObject({
      ...fields,
      steps: [],
      signals: { go: true },
    });
    expect(workflow()({ name: 'a' })).toMatchObject({ ...fields, steps: [] });
  });

  test.each([{ steps: ['one'] }, {}])('applies all defaults but `keep` to %j', options => {
    expect(chained<null>()({ name: 'a', ...options }).create(null)).toMatchObject({
      queue: 'mail',
      priority: 2,
      keep: 'everything',
      onInterrupt: 'requeue',
    });
  });

  test.each<[message: string, call: () => unknown]>([
    ['without one write `defineWorkflow<T>()', () => defineWorkflow({ name: 'a' } as never)],
    ['`options` must be an object', () => chained()(null as never)],
    ['`keep` must be omitted', () => defineWorkflow()({ name: 'a', keep: 'job' })],
    ['`keep` must be', () => defineWorkflow.withDefaults({ keep: 'all' as never })],
    ['Unknown option `steps`', () => defineWorkflow.withDefaults({ steps: [] } as never)],
  ])('throws "%s"', (message, call) => {
    expect(call).toThrow(InvalidOptionError);
    expect(call).toThrow(message);
  });
});

/** Passes the options to both forms of `definer`, and to its `withDefaults()`. */
function callsOf(definer: typeof defineJob | typeof defineWorkflow, options: object): Array<() => unknown> {
  const job = definer as typeof defineJob;

  return [
    () => job()({ name: 'a', ...options }),
    () => job({ name: 'a', schema: z.null(), ...options }),
    () => job.withDefaults(options),
  ];
}
