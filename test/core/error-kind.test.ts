import { errorText } from '../../src/core/basics/error-text.ts';
import { errorKind } from '../../src/core/input/error-kind.ts';

const named = (name: string, message: string) => Object.assign(new Error(message), { name });
const refused = new Error('connect ECONNREFUSED 10.0.0.7:5432');

describe('the class and code of a stored error', () => {
  test.each([
    ['TypeError', new TypeError('x is not a function')],
    ['S3ServiceException', named('S3ServiceException', 'no bucket')],
    ['PaymentDeclined', named('PaymentDeclined', 'card 4242')],
    ['NoSuchKey', named('NoSuchKey', 'invoices/42.pdf')],
    ['Error', named('JohnSmith', 'no such customer')],
    ['Error (ECONNRESET)', new Error('socket hang up')],
    ['Error (ECONNREFUSED)', refused],
    ['TypeError (ECONNREFUSED)', new TypeError('HTTP 502', { cause: new Error('proxy', { cause: refused }) })],
    ['Error (ENOENT)', new Error("ENOENT: no such file or directory, open '/x'")],
    ['Error (SQLITE_BUSY)', new Error('SQLITE_BUSY: database is locked')],
    ['Error (SQLSTATE 40P01)', new Error('deadlock (SQLSTATE 40P01)')],
    ['AxiosError (HTTP 429)', named('AxiosError', 'Request failed with status code 429')],
  ])('are read from its text: %s', (text, error) => {
    expect(errorKind(errorText(error)).text).toBe(text);
  });

  test.each([
    'hunter2: refused',
    'Hunter2: refused',
    'wrong code 483920',
    'wrong code 483',
    'status code 483920',
    'status code 411 111 222',
    'the user responded with 483',
    'login with ELEPHANT failed',
    'login with key-ECONNREFUSED-7 failed',
    'ERR_483920',
    'SQLSTATE HORSE',
    'Pin483920Error: refused',
  ])('contain nothing of the text "%s"', text => {
    expect(errorKind(errorText(text))).toEqual({ class: null, code: null, text: 'Error' });
    expect(errorKind(errorText(new Error(text)))).toEqual({ class: 'Error', code: null, text: 'Error' });
  });
});
