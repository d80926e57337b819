import fs from 'node:fs';
import path from 'node:path';
import { distFolder, siteUrl } from './locations.mjs';

/** Reports the built site's links, anchors and assets that lead nowhere. It does not request other sites. */
export function linkProblems() {
  const files = new Set(fs.readdirSync(distFolder, { recursive: true }).map(file => file.replaceAll(path.sep, '/')));
  const pages = new Map([...files].filter(file => file.endsWith('.html')).map(file => [file, parseHtml(read(file))]));
  pages.set('llms.txt', { links: capturesOf(read('llms.txt'), /\]\(([^)]+)\)/g), ids: [] });

  function problemOf({ origin, pathname, hash }) {
    if (origin !== siteUrl.origin) return undefined;
    if (!pathname.startsWith(siteUrl.pathname)) return `is outside ${siteUrl.pathname}`;

    const target = decodeURIComponent(pathname.replace(/\/$/, '/index.html').slice(siteUrl.pathname.length));
    if (!files.has(target)) return 'is not in the site';
    if (hash && !pages.get(target)?.ids.includes(decodeURIComponent(hash.slice(1)))) return 'has no such anchor';
    return undefined;
  }

  return [...pages].flatMap(([file, { links }]) =>
    links.flatMap(link => {
      const problem = problemOf(new URL(link, new URL(file, siteUrl)));
      return problem ? [`${file}: ${link} ${problem}`] : [];
    }),
  );
}

function read(file) {
  return fs.readFileSync(path.join(distFolder, file), 'utf8');
}

function parseHtml(html) {
  return {
    links: capturesOf(html, /<\w[^<>]*? (?:href|src|srcset)="([^"]*)"/g),
    ids: capturesOf(html, /<\w[^<>]*? id="([^"]*)"/g),
  };
}

function capturesOf(text, pattern) {
  return [...new Set(Array.from(text.matchAll(pattern), ([, capture]) => capture))];
}
