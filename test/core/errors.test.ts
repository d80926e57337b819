import { describe, expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import * as abortReason from '../../src/core/attempts/handler.ts';
import * as controlErrors from '../../src/core/contracts/operator-actions.ts';
import * as inboxErrors from '../../src/core/contracts/messages.ts';
import * as coreErrors from '../../src/core/basics/errors.ts';
import {
  describeKey,
  InvalidOptionError,
  InvalidSubmissionError,
  isJobsError,
  JobIdentityConflictError,
  JobsError,
} from '../../src/core/basics/errors.ts';
import * as handlerErrors from '../../src/core/basics/handler-errors.ts';
import * as message from '../../src/core/messages/message.ts';
import * as middleware from '../../src/core/attempts/middleware.ts';
import * as readOnlyEntity from '../../src/entities/read-only-entity.ts';
import * as signalRefused from '../../src/core/job/signal-refused.ts';
import * as stepFailures from '../../src/core/job/step-failures.ts';
import * as stepError from '../../src/core/job/steps.ts';
import * as result from '../../src/core/job/result.ts';
import * as wait from '../../src/admin/jobs/wait.ts';
import * as indexList from '../../src/index.ts';
import * as drainLimit from '../../src/testing/drain.ts';
import { JobBlockedError } from '../../src/testing/job-end.ts';
import * as testingList from '../../src/testing/index.ts';
import * as rabbitmqList from '../../src/transports/rabbitmq/index.ts';
import * as unitErrors from '../../src/unit-of-work/errors.ts';

const modules = {
  ...abortReason,
  ...controlErrors,
  ...inboxErrors,
  ...coreErrors,
  ...handlerErrors,
  ...result,
  ...stepError,
  ...signalRefused,
  ...stepFailures,
  ...message,
  ...middleware,
  ...readOnlyEntity,
  ...unitErrors,
  ...wait,
  ...drainLimit,
  JobBlockedError,
  MissingPackageError: rabbitmqList.MissingPackageError,
};
const publicList: Record<string, unknown> = { ...indexList, ...testingList, ...rabbitmqList };

const classes = Object.entries(modules).filter(([name, value]) => isErrorClass(value) && name !== 'JobsError');
const key = { scope: 'acme', id: 'order-1' };
const cause = new Error('the cause');

/** One of each error, created as the library does, with its code and the expected part of its message. */
const examples: [JobsError, code: string, says: RegExp][] = [
  [new coreErrors.InvalidSubmissionError('queue', 'be text'), 'INVALID_SUBMISSION', /`queue` must be text/],
  [new coreErrors.InvalidOptionError('lease', 'be false', 5), 'INVALID_OPTION', /`lease` must be false, got 5/],
  [new coreErrors.TransactionEndedError('It was rolled back.'), 'TRANSACTION_ENDED', /This transaction has ended\. It was rolled back/],
  [new coreErrors.SavepointConflictError('the job "a"', 'undone'), 'SAVEPOINT_CONFLICT', /nested transaction .* also undid the job "a"/],
  [new coreErrors.TransactionControlError('em.commit()'), 'TRANSACTION_CONTROL', /em\.commit\(\) was called inside `job\.transactional\(\)`/],
  [new coreErrors.TransactionRequiredError('stage()', 'use submit()'), 'TRANSACTION_REQUIRED', /stage\(\) must be called in .* use submit\(\)/],
  [new coreErrors.AmbientTransactionError('submit()', 'Use `stage()`.'), 'AMBIENT_TRANSACTION', /submit\(\) .* inside a transaction.* Use `stage\(\)`\./],
  [new coreErrors.EntityManagerMismatchError('Pass the inner one.'), 'ENTITY_MANAGER_MISMATCH', /Pass the inner one/],
  [new coreErrors.JobIdentityConflictError(key, [{ field: 'payload' }]), 'JOB_IDENTITY_CONFLICT', /"order-1" in scope "acme" .* payload differs/],
  [new coreErrors.ParentNotFoundError(key, 'order-0'), 'PARENT_NOT_FOUND', /"order-1" in scope "acme" depends on "order-0"/],
  [new controlErrors.RepairMismatchError(key, { name: 'mail', version: '1' }, { name: 'mail', version: '2' }), 'REPAIR_MISMATCH', /"order-1" in scope "acme" is mail@1 .* a payload of mail@2/],
  [new inboxErrors.ReplayOutOfOrderError(2), 'REPLAY_OUT_OF_ORDER', /2 dead letters gave up their keys.* pass `outOfOrder: true`/],
  [new coreErrors.AttemptMissingError(key, 2), 'ATTEMPT_MISSING', /Attempt 2 of job "order-1" in scope "acme" has no row/],
  [new coreErrors.AttemptSettledError(key, 2, '`transactional()`', 'was settled', { cause }), 'ATTEMPT_SETTLED', /`transactional\(\)` was called after attempt 2 of job "order-1" .* was settled/],
  [new coreErrors.StaleAttemptError(key, 2), 'STALE_ATTEMPT', /Attempt 2 of job "order-1" in scope "acme" no longer owns/],
  [new coreErrors.EntitiesNotRegisteredError(['DurableJob']), 'ENTITIES_NOT_REGISTERED', /DurableJob: add `\.\.\.jobEntities` .* to `entities`/],
  [new coreErrors.SchemaMissingError({ cause }), 'SCHEMA_MISSING', /npx mikro-orm migration:create.*migration:up/],
  [new coreErrors.UnsupportedDriverError('MsSqlDriver'), 'UNSUPPORTED_DRIVER', /PostgreSQL, MySQL, MariaDB and SQLite .* not MsSqlDriver/],
  [new coreErrors.UnsupportedVersionError('MikroORM', '7.1.0', '^7.2.16', 'Upgrade it.'), 'UNSUPPORTED_VERSION', /requires MikroORM \^7\.2\.16, but found 7\.1\.0\. Upgrade it/],
  [new coreErrors.UnsupportedDatabaseError('autocommit', '`autocommit = 0`', 'Set it to 1.'), 'UNSUPPORTED_DATABASE', /support `autocommit = 0`. Set it to 1/],
  [new coreErrors.ExecutorStalledError({ cause }), 'EXECUTOR_STALLED', /runUntilIdle\(\)` stopped.* for a minute/],
  [new coreErrors.ConnectionTimeoutError('submit()', { cause }), 'CONNECTION_TIMEOUT', /submit\(\) timed out waiting for a connection.*`stage\(\)`.* can be retried/],
  [new coreErrors.InsertRefusedError(key), 'INSERT_REFUSED', /"order-1" in scope "acme"\. .* a trigger or rule/],
  [new controlErrors.UpdateRefusedError(key), 'UPDATE_REFUSED', /"order-1" in scope "acme", .* a trigger or rule/],
  [new controlErrors.QueryTooSlowError('list()', { cause }), 'QUERY_TOO_SLOW', /list\(\) exceeded the statement timeout/],
  [new handlerErrors.PermanentError('declined', { cause }), 'PERMANENT', /^declined$/],
  [new handlerErrors.RetryAfterError('1m', 'busy', { cause }), 'RETRY_AFTER', /^busy$/],
  [new handlerErrors.SnoozeError('1m'), 'SNOOZE', /asked to be called later/],
  [new handlerErrors.KeyInProgressError(key, 'charge', 2000), 'KEY_IN_PROGRESS', /Job "order-1" in scope "acme" .* under the key "charge"/],
  [new handlerErrors.PayloadInvalidError('no id', { cause }), 'PAYLOAD_INVALID', /^no id$/],
  [new handlerErrors.ResultInvalidError('too long'), 'RESULT_INVALID', /^too long$/],
  [new abortReason.AttemptAbortedError(key, 2, 'cancelled'), 'ATTEMPT_ABORTED', /Attempt 2 of job "order-1" .* a cancel of the job was requested/],
  [new message.InvalidMessageError('id', 'be text'), 'INVALID_MESSAGE', /`id` must be text/],
  [new message.MessageContractError('m-1', 'inbox', [{ field: 'content' }]), 'MESSAGE_CONTRACT', /The inbox has another message with the id "m-1": its content differs/],
  [new middleware.MiddlewareError('`next()` was called twice'), 'MIDDLEWARE', /`next\(\)` was called twice/],
  [new readOnlyEntity.ReadOnlyEntityError('DurableJob'), 'READ_ONLY_ENTITY', /DurableJob is read-only/],
  [new result.NoResultError(key, 'failed', 'its state is failed'), 'NO_RESULT', /"order-1" in scope "acme" has no result: its state is failed/],
  [new stepFailures.StepFailedError('charge', 3, cause), 'STEP_FAILED', /^The step "charge" failed: /],
  [new signalRefused.SignalRefusedError(key, 'paid:ann', 'timed_out'), 'SIGNAL_REFUSED', /^The signal "paid" was not sent: job "order-1" in scope "acme" has stopped waiting/],
  [new stepError.StepError('charge', 'List it in `steps`.'), 'STEP', /^List it in `steps`\.$/],
  [new wait.WaitTimeoutError(key, null), 'WAIT_TIMEOUT', /"order-1" in scope "acme": it does not exist/],
  [new rabbitmqList.MissingPackageError('amqplib', { cause }), 'MISSING_PACKAGE', /requires the package amqplib.* npm install amqplib/],
  [new drainLimit.DrainLimitError(10), 'DRAIN_LIMIT', /ran 10 attempts .* raise `limit`/],
  [new JobBlockedError(key, 'It is paused.'), 'JOB_BLOCKED', /can't run to its end. It is paused/],
  [new unitErrors.UnitRolledBackError('a stage failed', { cause }), 'UNIT_ROLLED_BACK', /a stage failed/],
  [new unitErrors.UnitEndedError('unit.stage()'), 'UNIT_ENDED', /`unit\.stage\(\)` was used after its unit of work/],
  [new unitErrors.ConcurrentUnitError(), 'CONCURRENT_UNIT', /Await the first before the second/],
  [new unitErrors.UnitControlError('em.commit()'), 'UNIT_CONTROL', /em\.commit\(\).* return to commit, throw to roll back/],
  [new unitErrors.MessageLostError('m-1', 'billing'), 'MESSAGE_LOST', /"m-1" for consumer "billing"/],
  [new message.MessageRefusedError('m-1', 'inbox'), 'MESSAGE_REFUSED', /"m-1" into the inbox\. .* a trigger or rule/],
]; // prettier-ignore

describe('each error of the library', () => {
  test('has an example here', () => {
    const shown = new Set(examples.map(([error]) => error.constructor.name));

    expect(classes.map(([name]) => name).filter(name => !shown.has(name))).toEqual([]);
  });

  test('can be imported', () => {
    expect(classes.filter(([name, type]) => publicList[name] !== type)).toEqual([]);
  });

  test('has a unique code', () => {
    const codes = examples.map(([error]) => error.code);

    expect(codes.filter((code, index) => codes.indexOf(code) !== index)).toEqual([]);
  });

  test('is declared in a file that this test scans', () => {
    const source = new URL('../../src/', import.meta.url);
    const declared = readdirSync(source, { recursive: true, encoding: 'utf8' })
      // The errors of the CLI, the dashboard and their shared API end a command or a request, so no program catches them.
      .filter(file => file.endsWith('.ts') && !/^cli|^admin.operator.shown|http-errors\.ts$/.test(file))
      .flatMap(file => [
        ...readFileSync(new URL(file, source), 'utf8').matchAll(/^export class (\w+) extends \w*Error\b/gm),
      ])
      .map(([, name]) => name);

    // These only end a transaction: the handler receives the reason instead, or its batch is split.
    expect(declared.filter(name => name !== 'JobsError' && !(name! in modules))).toEqual([
      'Refused',
      'CommitFailed',
      'MemberConflictError',
    ]);
  });

  test.each(examples)('%s', (error, code, says) => {
    expect(error.code).toBe(code);
    expect(error.name).toBe(error.constructor.name);
    expect(error.message).toMatch(says);
    expect(error instanceof JobsError && error instanceof Error).toBe(true);
    expect(isJobsError(error)).toBe(true);
    expect(`${error}`).toBe(`${error.name}: ${error.message}`);
  }); // prettier-ignore

  test.each(examples.filter(([error]) => 'cause' in error))('%s keeps its cause', error => {
    expect(error.cause).toBe(cause);
  });
});

describe('error details are fields', () => {
  test('an option error has the option, its rule and its value', () => {
    expect(new InvalidOptionError('lease', 'be false', true)).toMatchObject({ option: 'lease', rule: 'be false', value: true });
  });

  test('a conflict has the key and each difference', () => {
    const differences = [{ field: 'queue' as const, stored: 'a', submitted: 'b' }, { field: 'payload' as const }];

    expect(new JobIdentityConflictError(key, differences)).toMatchObject({ key, differences });
  });

  test.each([
    ['cancelled', 'a cancel of the job was requested'],
    ['timed_out', 'its time is up'],
    ['stopped', 'the executor is stopping'],
    ['lost', 'it no longer owns the job'],
  ] as const)('an abort has its reason (%s)', (why, explanation) => {
    expect(new abortReason.AttemptAbortedError(key, 2, why)).toMatchObject({
      key, attempt: 2, why, message: `Attempt 2 of job "order-1" in scope "acme" was aborted: ${explanation}.`,
    }); // prettier-ignore
  });
}); // prettier-ignore

describe('a conflict message shows both values, but never a payload', () => {
  test.each([
    [{ field: 'queue', stored: 'a', submitted: 'b' }, `queue is 'a', submitted 'b'`],
    [{ field: 'maxAttempts', stored: 3, submitted: 5 }, 'maxAttempts is 3, submitted 5'],
    [{ field: 'notBefore', stored: null, submitted: new Date(0) }, 'notBefore is null, submitted 1970-01-01T00:00:00.000Z'],
    [{ field: 'payload', stored: 'secret', submitted: 'secret' }, 'payload differs'],
    [{ field: 'name', stored: 'x'.repeat(500), submitted: 'b' }, `name is '${'x'.repeat(100)}', submitted 'b'`],
  ] as const)('%j', (difference, words) => {
    const { message } = new JobIdentityConflictError({ scope: '', id: 'a' }, [difference]);

    expect(message).toBe(`Job "a" already exists with a different request: ${words}. An \`id\` is taken for as long as its job is stored; for a reusable key, use \`dedupe: { key }\`.`);
  });
}); // prettier-ignore

test.each([
  [{ scope: '', id: 'a' }, '"a"'],
  [{ scope: 'acme', id: 'a' }, '"a" in scope "acme"'],
  [{ scope: 'x'.repeat(1_000_000), id: 'a' }, `"a" in scope "${'x'.repeat(100)}"`],
])('a job is named by its key: %#', (jobKey, name) => {
  expect(describeKey(jobKey)).toBe(name);
});

test.each([
  ['text', 'x'.repeat(500), `'${'x'.repeat(100)}'`],
  ['an invalid Date', new Date(NaN), 'an invalid Date'],
  ['null', null, 'null'],
  ['a symbol', Symbol('x'), 'Symbol(x)'],
  ['an object', {}, 'an empty object'],
  ['an object by its fields', { warn: 1, info: 2 }, 'an object with keys warn, info'],
  ['a list', [{}, {}], 'an array of length 2'],
  ['an object without a prototype', Object.create(null), 'a value of type object'],
  ['an object whose toString throws', { toString: () => { throw new Error('no'); } }, 'a value of type object'],
])('any invalid option value can be displayed: %s', (_, value, shown) => {
  expect(new InvalidOptionError('a', 'be b', value).message).toBe(`Invalid option: \`a\` must be b, got ${shown}.`);
}); // prettier-ignore

describe('a library error is recognised', () => {
  test('from another copy of this package', () => {
    expect(isJobsError(Object.assign(new Error('x'), { [Symbol.for('mikro-orm-jobs.error')]: true }))).toBe(true);
  });

  test.each([new Error('x'), { code: 'PERMANENT' }, null, undefined, 'PERMANENT', 5])('but not %p', value => {
    expect(isJobsError(value)).toBe(false);
  });

  test('by a hidden brand', () => {
    expect(Object.keys(new InvalidSubmissionError('queue', 'be text')).sort()).toEqual(['code', 'field', 'name', 'rule']);
    expect(Object.getOwnPropertySymbols({ ...new InvalidSubmissionError('queue', 'be text') })).toEqual([]);
  });
}); // prettier-ignore

function isErrorClass(value: unknown): boolean {
  return typeof value === 'function' && (value === JobsError || value.prototype instanceof JobsError);
}
