import { expect, test } from '@jest/globals';
import fs from 'node:fs';
import path from 'node:path';
import { pages, root, textOf } from './support/pages.ts';

test('every link points to an existing page and heading', () => {
  const others = [
    'CHANGELOG.md',
    'CHANGELOG-1.md',
    'CONTRIBUTING.md',
    'SECURITY.md',
    'bench/README.md',
    'bench/results.md',
    'test/README.md',
    'test/guarantees.md',
    'examples/dashboard-shop/README.md',
    'examples/task-outbox/README.md',
    'examples/outbox-handler/README.md',
    'examples/resumable-import/README.md',
    'examples/nestjs-shop/README.md',
  ];
  const dead = [...pages, ...others].flatMap(page =>
    [...textOf(page).matchAll(/\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)/g)].flatMap(([link, target, anchor]) => {
      const file = target === '' ? page : path.posix.join(path.posix.dirname(page), target!);
      const isThere = fs.existsSync(path.join(root, file));
      return isThere && (anchor === undefined || anchorsOf(file).includes(anchor)) ? [] : [`${page}: ${link}`];
    }),
  );

  expect(dead).toEqual([]);
});

test('every page that source code or a script names exists', () => {
  const files = ['src', 'test', 'scripts', 'examples', 'bench', 'migrations'].flatMap(folder =>
    fs
      .readdirSync(path.join(root, folder), { recursive: true, encoding: 'utf8' })
      .map(file => path.join(folder, file))
      .filter(file => /\.(ts|mjs|md)$/.test(file) && !/node_modules|released/.test(file)),
  );
  const named = files.flatMap(file =>
    [...fs.readFileSync(path.join(root, file), 'utf8').matchAll(/\bdocs\/[\w/-]+\.md/g)].map(([page]) => page),
  );

  expect([...new Set(named)].filter(page => !fs.existsSync(path.join(root, page)))).toEqual([]);
});

test('every page for users can be reached from the README, and every decision from its index', () => {
  const reached = new Set(['README.md', 'docs/decisions/README.md']);
  for (const page of reached) {
    for (const target of pagesLinkedFrom(page)) reached.add(target);
  }

  expect(pages.filter(page => !reached.has(page))).toEqual(['docs/architecture.md']);
});

test('the index lists every guide and reference page once', () => {
  const isListed = (page: string) => /^docs\/(?!README|architecture|decisions\/)/.test(page);

  expect(pagesLinkedFrom('docs/README.md').filter(isListed).sort()).toEqual(pages.filter(isListed));
});

function pagesLinkedFrom(page: string): string[] {
  return [...textOf(page).matchAll(/\]\((?!https?:)([^)#\s]+\.md)/g)].map(([, target]) =>
    path.posix.join(path.posix.dirname(page), target!),
  );
}

/** The anchors of a page, derived from its headings as GitHub does. */
function anchorsOf(file: string): string[] {
  const text = textOf(file);
  const headings = [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  );

  return [...headings, ...[...text.matchAll(/<a id="([^"]+)">/g)].map(([, id]) => id!)];
}
