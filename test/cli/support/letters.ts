import { beforeEach } from '@jest/globals';
import { letterTokens } from '../../../src/adapter/sql/inbox-content.ts';
import { sha256 } from '../../../src/core/basics/text.ts';
import type { TestJobs } from '../../support/builders.ts';

export interface Given {
  readonly id: string;
  readonly consumer?: string;
  readonly name?: string;
  readonly version?: string;
  readonly key?: string;
  readonly content?: string;
  readonly error?: string;
  /** The state of its stored content. */
  readonly stored?: 'stored' | 'queued' | 'unreadable';
  readonly ordered?: boolean;
  /** Whether a stored one has given up its key. @default false */
  readonly isReleased?: boolean;
  /** Whether this database's outbox has sent it. */
  readonly isOwn?: boolean;
  readonly isFailing?: boolean;
  /** In microseconds from now. */
  readonly received?: number;
  readonly failed?: number;
}

const hour = 3_600_000_000;

/** Adds and reads received messages. Each test starts without any. */
export function useLetters(on: TestJobs) {
  const execute = (statement: string, values: unknown[] = []) => on.orm.em.fork().execute(statement, values);
  const listed = async () => idsOf((await on.jobs.inbox.list({}, { limit: 200 })).messages);
  const queued = async () =>
    idsOf((await execute(`select message_id as id from durable_inbox_content where state = 'queued'`)) as never);

  async function add(...letters: readonly Given[]): Promise<void> {
    const now = on.clock.now();
    const insert = async (into: string, rows: unknown[][]) => {
      const values = rows.map(row => `(${row.map(() => '?').join(', ')})`).join(', ');
      if (rows.length > 0) await execute(`insert into ${into} values ${values}`, rows.flat());
    };
    const defaults = {
      consumer: 'billing',
      name: 'order.paid',
      version: '1',
      content: '{}',
      error: 'Error: bad deploy',
    };
    const all = letters.map(letter => ({ ...defaults, key: null, received: -5000, failed: -1000, ...letter }));

    await insert(
      `durable_inbox_message (message_id, consumer, name, version, content_hash, state, failure_count, last_error,
        received_at, finished_at, next_attempt_at)`,
      all.map(({ id, consumer, name, version, content, error, received, failed, isFailing }) => [
        ...[id, consumer, name, version, sha256(content), isFailing ? 'failed' : 'dead_lettered', 1, error],
        ...[now + received, isFailing ? null : now + failed, isFailing ? now + hour : null],
      ]),
    );
    await insert(
      'durable_inbox_content (message_id, consumer, source, ordered, ordering_key, ordinal, state, due_at, token, document)',
      all
        .filter(({ stored }) => stored)
        .map(({ id, consumer, key, received, stored, content, ordered = true, isReleased }) => {
          const dueAt = stored === 'queued' ? 0 : null;
          return [
            id,
            consumer,
            `eu/${consumer}`,
            ordered,
            key,
            now + received,
            stored,
            dueAt,
            stored === 'stored' && !isReleased ? letterTokens.holds : null,
            JSON.stringify({ content, key }),
          ];
        }),
    );
    for (const { id, name, version, content, key } of all.filter(({ isOwn }) => isOwn)) {
      await on.jobs.outbox.addAndFlush(on.orm.em.fork(), { id, name, version, content }, key ? { key } : {});
      await execute(`update durable_outbox_message set state = 'sent', finished_at = 1 where id = ?`, [id]);
    }
  }

  beforeEach(async () => {
    for (const table of ['inbox_content', 'inbox_message', 'outbox_message', 'job_audit']) {
      await execute(`delete from durable_${table}`);
    }
  });

  return { add, execute, listed, queued };
}

export const idsOf = (messages: ReadonlyArray<{ id: string }>) => messages.map(({ id }) => id).sort();
