// The manual for language models: llms.txt links to each page's Markdown, and llms-full.txt contains all of it.
import { pageOf, siteUrl } from './locations.mjs';
import { groups, manifest } from './manual.mjs';

export function llmsIndex(texts) {
  const entryOf = ({ title, file }) => `- [${title}](${urlOf(file)})${summaryOf(texts.get(file))}`;

  return `# ${manifest.name}

> ${manifest.description}

${groups.map(({ title, pages }) => `## ${title}\n\n${pages.map(entryOf).join('\n')}`).join('\n\n')}

## Optional

- [API reference](${urlOf('api/index.md')}): Every export of version ${manifest.version}.
- [The whole manual in one file](${urlOf('llms-full.txt')})
`;
}

export function llmsFullText(texts) {
  return [...texts].map(([file, text]) => `<!-- Source: ${urlOf(file)} -->\n\n${text}`).join('\n');
}

function urlOf(file) {
  return new URL(pageOf(file), siteUrl).href;
}

/** The first sentence below the title, unless the page opens with a heading, table, list or sample. */
function summaryOf(text) {
  const [, opening = ''] = text.split('\n\n');
  if (/^([#|-]|```)/.test(opening)) return '';

  const [sentence] = opening.replace(/\[([^\]]+)\]\([^)]+\)/g, '$1').split(/(?<=\.)\s/);
  return `: ${sentence.replaceAll('\n', ' ')}`;
}
