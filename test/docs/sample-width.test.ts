import { expect, test } from '@jest/globals';
import { pages, samplesOf } from './support/pages.ts';

/** Program output is fenced as `text`, and can't be reformatted. */
const languages = ['ts', 'typescript', 'js', 'json', 'sh', 'sql', 'yaml'];

/** Pages with wider samples, which the site cuts off. Remove a page when you reformat it, and add none. */
const exempt = [
  'docs/admin-api.md',
  'docs/audit.md',
  'docs/batches.md',
  'docs/bulk-calls.md',
  'docs/command-line.md',
  'docs/dashboard-authentication.md',
  'docs/encryption.md',
  'docs/errors.md',
  'docs/events.md',
  'docs/guarantees.md',
  'docs/idempotency.md',
  'docs/kafka.md',
  'docs/multi-tenancy.md',
  'docs/mysql.md',
  'docs/nestjs.md',
  'docs/nextjs.md',
  'docs/opentelemetry.md',
  'docs/options.md',
  'docs/prometheus.md',
  'docs/sagas.md',
  'docs/serverless.md',
  'docs/shared-steps.md',
  'docs/signals.md',
  'docs/sizing.md',
  'docs/sqs.md',
  'docs/states.md',
  'docs/steps.md',
  'docs/stores/writing-a-store.md',
  'docs/subjects.md',
  'docs/tables.md',
  'docs/upgrading.md',
  'docs/worker-threads.md',
];

test('samples fit 80 columns', () => {
  expect(pages.filter(page => !exempt.includes(page)).flatMap(wideLinesOf)).toEqual([]);
});

function wideLinesOf(page: string): string[] {
  return languages
    .flatMap(language => samplesOf(page, language))
    .flatMap(({ line, code }) =>
      code.split('\n').flatMap((text, index) => (text.length > 80 ? [`${page}:${line + index + 1}: ${text}`] : [])),
    );
}
