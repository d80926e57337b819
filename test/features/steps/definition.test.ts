import { describe, expect, test } from '@jest/globals';
import { z } from 'zod';
import { defineJob, defineWorkflow, InvalidOptionError, InvalidSubmissionError } from '../../../src/index.ts';

const define = (options: object) => defineJob<null>()({ name: 'order', ...options });
const undo = define({ name: 'undo' });
const long = 'x'.repeat(121);

test('a definition with either option has both fields, and any other has neither', () => {
  const approved = z.string();

  expect(defineJob({ name: 'a', schema: z.null(), steps: ['one'] })).toMatchObject({ steps: ['one'], signals: {} });
  expect(define({ signals: { approved } })).toMatchObject({ steps: [], signals: { approved } });
  expect(define({ steps: [], result: true })).toMatchObject({ steps: [], signals: {}, result: true });
  expect(define({ steps: undefined, signals: undefined })).not.toHaveProperty('steps');
  expect(define({})).not.toHaveProperty('signals');
});

test('later changes to the options have no effect', () => {
  const steps = ['one'];
  const signals: Record<string, true> = { go: true };
  const definition = defineJob<null>()({ name: 'a', steps, signals });

  steps.push('two');
  signals.stop = true;

  expect([definition.steps, definition.signals]).toEqual([['one'], { go: true }]);
  expect([definition.steps, definition.signals].every(Object.isFrozen)).toBe(true);
});

test('a job with steps is requeued after an interruption, unless an option says otherwise', () => {
  const holding = defineJob.withDefaults({ onInterrupt: 'hold' });

  expect(define({ steps: ['one'] }).create(null).onInterrupt).toBe('requeue');
  expect(define({ signals: { go: true } }).create(null).onInterrupt).toBe('requeue');
  expect(define({}).create(null).onInterrupt).toBe('hold');
  expect(define({ steps: ['one'], onInterrupt: 'hold' }).create(null).onInterrupt).toBe('hold');
  expect(holding<null>()({ name: 'a', steps: ['one'] }).create(null).onInterrupt).toBe('hold');
});

test("a shared `keep` doesn't apply to a job with steps", () => {
  const defineLean = defineJob.withDefaults({ keep: 'nothing' }).withDefaults({ queue: 'mail' });

  expect(defineLean<null>()({ name: 'a', steps: [] }).create(null)).toMatchObject({
    keep: 'everything',
    queue: 'mail',
  });
  expect(defineLean<null>()({ name: 'a' }).create(null).keep).toBe('nothing');
});

test.each(['job', 'nothing'] as const)("a submission can't have `keep: '%s'`", keep => {
  const create = () => define({ signals: { go: true } }).create(null, { keep });

  expect(create).toThrow(InvalidSubmissionError);
  expect(create).toThrow('`keep` must be omitted for a job with `steps` or `signals`');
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
  ['`keep`', { steps: ['one'], keep: 'job' }, '`keep` must be omitted for a job with `steps` or `signals`'],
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
  expect(() => defineWorkflow<null>()({ name: 'order', ...options })).toThrow(message);
});

test('`onCancel` is refused for a job without steps', () => {
  expect(() => define({ onCancel: undo })).toThrow('`onCancel` must be omitted in a job without steps');
});

describe('the option `entities`', () => {
  const defineLegacy = defineJob.withDefaults({ entities: 'legacy' }).withDefaults({ queue: 'mail' });

  test("marks only a definition with steps and 'legacy'", () => {
    expect(define({ steps: ['one'], entities: 'legacy' })).toMatchObject({ entities: 'legacy' });
    expect(defineLegacy<null>()({ name: 'a', steps: ['one'] }).entities).toBe('legacy');
    expect(defineLegacy<null>()({ name: 'a', steps: ['one'], entities: 'shared' })).not.toHaveProperty('entities');
    expect(defineLegacy<null>()({ name: 'a' })).not.toHaveProperty('entities');
  });

  test.each(['isolated', 'Legacy', null, true])("can't be %p", entities => {
    const message = "`entities` must be 'shared' or 'legacy' (for isolated steps, use `defineWorkflow()`)";

    expect(() => define({ steps: ['one'], entities })).toThrow(message);
    expect(() => defineJob.withDefaults({ entities: entities as never })).toThrow(message);
  });

  test.each(['shared', 'legacy', 'isolated' as never] as const)('is refused by defineWorkflow() as %p', entities => {
    for (const call of [
      () => defineWorkflow()({ name: 'a', entities }),
      () => defineWorkflow({ name: 'a', schema: z.null(), steps: ['one'], entities }),
      () => defineWorkflow.withDefaults({ entities }),
      () => defineWorkflow.withDefaults({}).withDefaults({ entities }),
      () => defineWorkflow.withDefaults({})()({ name: 'a', entities }),
    ]) {
      expect(call).toThrow(InvalidOptionError);
      expect(call).toThrow('`entities` must be omitted in `defineWorkflow()`');
    }
  });
});

describe('defineWorkflow()', () => {
  const chained = defineWorkflow
    .withDefaults({ queue: 'mail', priority: 1, keep: 'job' })
    .withDefaults({ priority: 2, keep: 'nothing' });

  test.each([
    ['alone', defineWorkflow],
    ['with defaults', chained],
  ])('isolates the steps in each of its forms, %s', (_, workflow) => {
    const options = { name: 'a', steps: ['one'] } as const;
    const isolated = { ...options, signals: {}, entities: 'isolated' };
    const result = z.string();

    expect(workflow<null>()(options)).toMatchObject(isolated);
    expect(workflow<null, string>()({ ...options, result: true })).toMatchObject({ ...isolated, result: true });
    expect(workflow({ ...options, schema: z.null() })).toMatchObject(isolated);
    expect(workflow({ ...options, schema: z.null(), result })).toMatchObject({ ...isolated, result });
    expect(workflow()({ name: 'a', signals: { go: true } })).toMatchObject({
      ...isolated,
      steps: [],
      signals: { go: true },
    });
    expect(workflow()({ name: 'a' })).toMatchObject({ ...isolated, steps: [] });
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
