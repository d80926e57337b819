import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { defineWorkflow, InvalidOptionError } from '../../../src/index.ts';
import { testJobs } from '../../../src/testing/index.ts';
import { forEachStore, openHost, type Host } from './host.ts';
import { allStorableTexts, noTexts, unstorableTexts } from './texts.ts';

const texts = [...allStorableTexts, ...unstorableTexts];
const isName = (text: string) => /^[!-~]{1,128}$/.test(text);
const names = texts.filter(text => isName(text) && !text.includes(':'));
const suffixed = texts.filter(text => text.includes(':') && isName(`a:${text}`)).map(text => `a:${text}`);
const allNames = [...names, ...suffixed];
const noNames = [...texts.filter(text => !isName(text)), ...noTexts.map(([, value]) => value)] as string[];
/** A suffix may be any storable text. */
const hasSuffix = (text: string) => allStorableTexts.includes(text) && /^[!-~]+:/.test(text) && text.length <= 128;
/** Every string is in the value of one step, also as a key. */
const valueOf = (index: number) =>
  texts.filter((_, n) => n % allNames.length === index).map(text => ({ [text]: text }));
const expected = allNames.map((name, index) => [name, JSON.stringify(valueOf(index))]);

const withSteps = defineWorkflow<null>()({ name: 'steps', steps: names });
const withSignals = defineWorkflow<null>()({
  name: 'signals',
  signals: Object.fromEntries(names.map(name => [name, true as const])),
});

test('every other value is refused as a listed name', () => {
  for (const name of [...noNames, ...suffixed]) {
    expect(() => defineWorkflow<null>()({ name: 'a', steps: [name] })).toThrow(InvalidOptionError);
  }
});

forEachStore(kind => {
  let host: Host;
  beforeAll(async () => void (host = await openHost(kind)));
  afterAll(() => host.close());

  const stored = async (id: string) => {
    return (await host.jobs.steps(id, { payload: true })).map(({ name, valueText }) => [name, valueText]);
  };

  test('each name is a distinct step, whose value is replayed exactly, and `redo` takes no name as a pattern', async () => {
    const { jobs } = host;
    const ran: string[] = [];
    const seen: string[][] = [];
    const handler = jobs.handler(withSteps, async job => {
      for (const [index, name] of allNames.entries()) {
        seen[index] = [name, JSON.stringify(await job.step(name, () => (ran.push(name), valueOf(index))))];
      }
      if (job.attempt === 1) throw new Error('once more');
    });
    const drain = () => testJobs(jobs).drain({ handlers: [handler] });
    const redo = ['%', '_', '*', '?', '\\', `'`, '__proto__'];
    await jobs.submit(withSteps.create(null, { id: 'steps', retry: false }));

    await drain();
    expect(await stored('steps')).toEqual(expected);
    await jobs.resurrect('steps', { redo });

    expect(await drain()).toEqual({ succeeded: 1, failed: 0 });
    expect(seen).toEqual(expected);
    expect(ran).toEqual([...allNames, ...allNames.filter(name => redo.includes(name))]);
  });

  test('each name is a distinct signal, whose value reaches the handler exactly', async () => {
    const { jobs } = host;
    const seen: string[][] = [];
    const handler = jobs.handler(withSignals, async job => {
      for (const name of allNames) {
        seen.push([name, JSON.stringify((await job.waitForSignal(name, { timeout: '1d' }))!.value)]);
      }
    });
    await jobs.submit(withSignals.create(null, { id: 'signals' }));

    for (const [index, name] of allNames.entries()) await jobs.signal(withSignals, 'signals', name, valueOf(index));
    await testJobs(jobs).drain({ handlers: [handler], throwErrors: true });

    expect(seen).toEqual(expected);
    expect(await stored('signals')).toEqual(expected);
  });

  test('an invalid name, or one that every object inherits, is refused before any SQL', async () => {
    const { jobs, statements } = host;
    const one = defineWorkflow<null>()({ name: 'one', signals: { go: true } });
    const before = statements.length;

    for (const name of noNames.filter(each => !hasSuffix(each))) {
      await expect(jobs.signal(withSignals, 'signals', name)).rejects.toThrow(InvalidOptionError);
      await expect(jobs.resurrect('steps', { redo: [name] })).rejects.toThrow(InvalidOptionError);
    }
    for (const name of ['__proto__', 'constructor', 'toString']) {
      await expect(jobs.signal(one, 'a', name as 'go')).rejects.toThrow('be one of the `signals`');
    }

    expect(statements).toHaveLength(before);
  });
});
