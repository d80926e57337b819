import { expect, test } from '@jest/globals';
import type { ShownJob } from '../../src/admin/operator/shown/shown-to.ts';
import type { JobEdge } from '../../src/index.ts';
import { jobGraph } from '../../src/dashboard/components/job/job-graph.ts';

const aJob = (id: string) => ({ scope: '', id, name: 'step', state: 'queued' }) as ShownJob;

function graphOf(id: string, ...links: ReadonlyArray<readonly [parentId: string, childId: string]>) {
  const edges: JobEdge[] = links.map(([parentId, childId]) => ({ parentId, childId }));
  const jobs = [...new Set(links.flat())].map(aJob);
  const markup = jobGraph(id, { jobs, edges, isMore: false }).toString();
  const boxes = [...markup.matchAll(/translate\((\d+) [\d.]+\)[\s\S]*?class="name">([^<]+)</g)].map(([, x, name]) => [name, Number(x)]); // prettier-ignore

  return { markup, columns: Object.fromEntries(boxes) as Record<string, number> };
}

test('a job is drawn to the right of everything that it waits for', () => {
  const { columns, markup } = graphOf('a', ['a', 'b'], ['b', 'c'], ['a', 'c'], ['c', 'd']);

  expect([columns.a! < columns.b!, columns.b! < columns.c!, columns.c! < columns.d!]).toEqual([true, true, true]);
  expect(markup.match(/<path/g)).toHaveLength(4);
});

test('many similar jobs collapse into one box, but never the current job', () => {
  const children = Array.from({ length: 200 }, (_, index) => ['a', `b${index}`] as const);

  expect(Object.keys(graphOf('a', ...children).columns)).toEqual(['a', '200 jobs']);
  expect(Object.keys(graphOf('b7', ...children).columns).sort()).toEqual(['199 jobs', 'a', 'b7']);
});

test('markup in ids stays text', () => {
  expect(graphOf('<b>', ['<b>', 'c']).markup).not.toContain('<b>');
});
