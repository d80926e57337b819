// Writes what VitePress reads: the front page, the manual, the API reference and the static files.
import fs from 'node:fs';
import path from 'node:path';
import { root, run } from '../scripts/run.mjs';
import { llmsFullText, llmsIndex } from './llms.mjs';
import { gitHubAnchorOf, pageOf, pagesFolder } from './locations.mjs';
import { files, readmeSection, textOf } from './manual.mjs';

export function writeManual() {
  const texts = new Map(files.map(file => [file, withSourceFiles(file, withSiteLinks(file))]));
  for (const [file, text] of texts) {
    write(pageOf(file), withThemedPictures(text));
    write(`public/${pageOf(file)}`, text);
  }

  const frontPage = textOf('site/front-page.md').replace(/<!-- README: (.+) -->/g, (_, title) => readmeSection(title));
  write('index.md', withThemedPictures(frontPage));
  write('public/llms.txt', llmsIndex(texts));
  write('public/llms-full.txt', llmsFullText(texts));
  write('public/icon.svg', textOf('src/dashboard/browser/icon.svg'));
  // Vite bundles a Markdown image from beside its page, and serves those of HTML tags from `public`.
  for (const folder of ['docs/pictures', 'public/docs/pictures']) {
    fs.cpSync(path.join(root, 'docs/pictures'), path.join(pagesFolder, folder), { recursive: true });
  }
}

export function writeApiReference() {
  run(process.execPath, ['node_modules/typedoc/dist/cli.js', '--options', 'site/typedoc.config.mjs']);
  write('api/index.md', textOf('site/api-index.md'));
  fs.cpSync(path.join(pagesFolder, 'api'), path.join(pagesFolder, 'public/api'), { recursive: true });
}

/** Returns a file's text, with its links following the files that the site renames. */
function withSiteLinks(file) {
  const folder = path.posix.dirname(file);

  return textOf(file).replace(/(?<=\]\()[\w./-]+\.md/g, target =>
    path.posix.relative(folder, pageOf(path.posix.join(folder, target))),
  );
}

/** Appends the files that an example's page links to, because the site has no other way to display them. */
function withSourceFiles(file, text) {
  if (!file.startsWith('examples/')) return text;

  const fileLink = /(?<=\]\()[\w.-]+\.(?:ts|jsonl|txt)(?=\))/g;
  const anchorOf = name => `#${gitHubAnchorOf(name)}`;
  const sections = [...new Set(text.match(fileLink))].map(name => {
    const source = textOf(path.posix.join(path.posix.dirname(file), name));
    return `### ${name}\n\n~~~${path.extname(name).slice(1)}\n${source}~~~\n`;
  });

  return [text.replace(fileLink, anchorOf), '## Files\n', ...sections].join('\n');
}

/** A `<picture>` follows the system's colour scheme, and would ignore the site's switch. */
function withThemedPictures(text) {
  return text.replace(
    /<picture>.*?srcset="(docs\/.+?)".*?src="(.+?)" alt="(.+?)".*?<\/picture>/gs,
    '<p><img class="only-dark" src="/$1" alt="$3" loading="lazy"><img class="only-light" src="/$2" alt="$3" loading="lazy"></p>',
  );
}

function write(page, text) {
  const file = path.join(pagesFolder, page);
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.writeFileSync(file, text);
}
