import fs from 'node:fs';
import path from 'node:path';

export const root = path.join(import.meta.dirname, '../../../..');

/** All documentation pages except the generated one. */
export const pages: readonly string[] = [
  'README.md',
  ...fs
    .readdirSync(path.join(root, 'docs'), { recursive: true, encoding: 'utf8' })
    .map(file => path.posix.join('docs', file.replaceAll(path.sep, '/')))
    .filter(file => file.endsWith('.md') && !file.endsWith('facts.md'))
    .sort(),
];

/** The samples of these pages are whole files that need other packages. `test/hosts/recipes` compiles them. */
export const recipePages: readonly string[] = ['docs/nestjs-microservices.md', 'docs/sqs.md'];

/** The pages whose samples compile against `shop.ts` and this repository's packages. */
export const samplePages: readonly string[] = pages.filter(
  page => samplesOf(page).length > 0 && !recipePages.includes(page),
);

/** Maps each public import path to its source file. */
export const entries: Readonly<Record<string, string>> = Object.fromEntries(
  [
    ['', 'src'],
    ['/memory', 'src/memory'],
    ['/testing', 'src/testing'],
    ['/store', 'src/store'],
    ['/conformance', 'src/conformance'],
    ['/dashboard', 'src/dashboard'],
    ['/opentelemetry', 'src/opentelemetry'],
    ['/migrations', 'migrations'],
    ['/nestjs', 'src/nestjs'],
    ['/nestjs/dashboard', 'src/nestjs/dashboard'],
    ...['rabbitmq', 'nats', 'kafka', 'bullmq', 'webhook'].map(name => [`/${name}`, `src/transports/${name}`]),
  ].map(([subpath, folder]) => [`mikro-orm-jobs${subpath}`, path.join(root, folder!, 'index.ts')]),
);

export interface Sample {
  /** The number of the line before its first one. */
  readonly line: number;
  readonly code: string;
}

export function textOf(page: string): string {
  return fs.readFileSync(path.join(root, page), 'utf8');
}

/** The blocks of a page in this language. */
export function samplesOf(page: string, language = 'ts'): Sample[] {
  const lines = textOf(page).split('\n');
  const fences = lines.flatMap((line, index) => (line.startsWith('```') ? [index] : []));

  return fences
    .filter((fence, index) => index % 2 === 0 && lines[fence] === `\`\`\`${language}`)
    .map(start => ({
      line: start + 1,
      code: lines
        .slice(
          start + 1,
          fences.find(fence => fence > start),
        )
        .join('\n'),
    }));
}

/** The rows of each table, as cells; the first row has the headings. */
export function tablesOf(page: string): string[][][] {
  return textOf(page)
    .split(/\n\s*\n/)
    .filter(block => block.startsWith('|'))
    .map(block =>
      block
        .split('\n')
        .filter((_, index) => index !== 1)
        .map(row =>
          row
            .split(/(?<!\\)\|/)
            .map(cell => cell.trim())
            .slice(1, -1),
        ),
    );
}

/** The text between backticks. */
export function codeIn(text = ''): string[] {
  return [...text.matchAll(/`([^`]+)`/g)].map(([, code]) => code!);
}
