import { afterEach, expect, test } from '@jest/globals';
import { systemClock } from '../../../src/core/basics/clock.ts';
import { spawnNode, type Child } from '../../support/child.ts';
import { dbNameOf, forEachDriver } from '../../support/orm.ts';
import { useSeveral } from './support/several.ts';
import { eventually } from './support/wait.ts';

interface Sent {
  readonly name: string;
  readonly spanId: string;
  readonly parent: string | null;
  readonly links: readonly string[];
}

forEachDriver(driver => {
  const { hosts } = useSeveral(driver, 1, { clock: systemClock });
  const children: Child[] = [];
  afterEach(async () => void (await Promise.all(children.splice(0).map(child => child.kill()))));

  const start = (role: 'web' | 'worker' | 'hanging') => {
    const child = spawnNode('test/faults/processes/programs/traced.ts', [driver, dbNameOf(hosts[0]!.orm), role]);
    children.push(child);
    return child;
  };
  const sentBy = async (child: Child) => {
    expect({ ...(await child.exited), stderr: child.stderr() }).toEqual({ code: 0, signal: null, stderr: '' });
    const lines = child.stdout().split('\n');
    const spans = lines.filter(line => line.startsWith('{')).map(line => JSON.parse(line) as Sent);
    return Object.fromEntries(spans.map(span => [span.name, span]));
  };

  test('a trace runs from a request in one process, through a killed worker, to the last job in another', async () => {
    const web = await sentBy(start('web'));
    const doomed = start('hanging');
    await doomed.line('hangs');
    await doomed.kill();
    const worker = start('worker');
    await eventually(async () => (await hosts[0]!.jobs.admin.counts()).byState.succeeded === 2);
    worker.process.kill('SIGTERM');
    const done = await sentBy(worker);

    expect(web['stage charge']!.parent).toBe(web['POST /orders']!.spanId);
    expect(done['process charge']).toMatchObject({ parent: null, links: [web['stage charge']!.spanId] });
    expect(done['submit receipt']!.parent).toBe(done['process charge']!.spanId);
    expect(done['process receipt']).toMatchObject({ parent: null, links: [done['submit receipt']!.spanId] });
  });
});
