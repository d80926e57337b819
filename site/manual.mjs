// Reads the manual's structure from its index, which is the only list of its groups and pages.
import fs from 'node:fs';
import path from 'node:path';
import { root } from './locations.mjs';

export const manifest = JSON.parse(textOf('package.json'));

const index = 'docs/README.md';

export const groups = textOf(index)
  .split(/^## /m)
  .slice(1)
  .map(section => ({ title: section.split('\n')[0], pages: pagesLinkedIn(section, 'docs') }));
groups[0].pages.unshift({ title: 'Introduction', file: 'README.md' });
groups[0].pages.push({ title: 'All pages', file: index });

/** The design decisions have their own index, and stay out of the navigation. */
const decisionsIndex = 'docs/decisions/README.md';
const decisions = pagesLinkedIn(textOf(decisionsIndex), 'docs/decisions').filter(({ file }) =>
  file.startsWith('docs/decisions/'),
);

export const files = [...groups.flatMap(group => group.pages), { file: decisionsIndex }, ...decisions].map(
  page => page.file,
);

export function indexProblems() {
  const forUsers = fs
    .globSync('docs/**/*.md', { cwd: root })
    .map(file => file.replaceAll(path.sep, '/'))
    .filter(file => !manifest.files.includes(`!${file}`));
  const indexOf = file => (file.startsWith('docs/decisions/') ? decisionsIndex : index);

  return [
    ...forUsers.filter(file => !files.includes(file)).map(file => `${file}: add it to the index in ${indexOf(file)}`),
    ...files
      .filter(file => !fs.existsSync(path.join(root, file)))
      .map(file => `${indexOf(file)}: the index lists ${file}, which does not exist`),
  ];
}

export function textOf(file) {
  return fs.readFileSync(path.join(root, file), 'utf8');
}

export function readmeSection(heading) {
  const section = textOf('README.md')
    .split(/^## /m)
    .find(text => text.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`The site needs the section "${heading}" of README.md.`);

  return section.slice(heading.length).trim();
}

function pagesLinkedIn(text, folder) {
  return [...text.matchAll(/\[([^\]]+)\]\(([^)#]+\.md)\)/g)].map(([, title, target]) => ({
    title,
    file: path.posix.join(folder, target),
  }));
}
