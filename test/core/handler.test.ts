import { expect, test } from '@jest/globals';
import { z } from 'zod';
import { InvalidOptionError } from '../../src/core/basics/errors.ts';
import { registerHandler } from '../../src/core/attempts/handler.ts';
import { sendMail } from './builders.ts';

const handle = () => 'mail-1';

test('a registered handler holds its definition and function, and is frozen', () => {
  const registered = registerHandler(sendMail, handle);

  expect(registered).toEqual({ definition: sendMail, run: handle });
  expect(Object.isFrozen(registered)).toBe(true);
});

test.each<[string, unknown]>([
  ['nothing', undefined],
  ['null', null],
  ['a name', 'mail.send'],
  ['the options of a definition', { name: 'mail.send' }],
  ['a schema', z.string()],
  ['a submission', sendMail.create({})],
])('%s is rejected as a definition', (_, definition) => {
  expect(() => registerHandler(definition as typeof sendMail, handle)).toThrow(InvalidOptionError);
  expect(() => registerHandler(definition as typeof sendMail, handle)).toThrow('`definition` must be created by');
});

test.each<[string, unknown]>([
  ['nothing', undefined],
  ['null', null],
  ['an object with a handle method', { handle }],
])('%s is rejected as a handler, and the error names the job', (_, run) => {
  expect(() => registerHandler(sendMail, run as typeof handle)).toThrow(InvalidOptionError);
  expect(() => registerHandler(sendMail, run as typeof handle)).toThrow('`handler of mail.send` must be a function');
});
