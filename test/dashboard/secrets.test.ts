import { inspect } from 'node:util';
import { describe, expect, test } from '@jest/globals';
import type { JobDetails } from '../../src/index.ts';
import { isSecretKey } from '../../src/core/redaction/labels.ts';
import type { RedactOptions } from '../../src/core/redaction/options.ts';
import { redacted, withoutSecrets } from '../../src/core/redaction/secrets.ts';
import { restored } from '../../src/admin/operator/shown/edit-payload.ts';
import { forSeeds, type Random } from '../support/property.ts';

const job = { id: 'order-1' } as JobDetails;
const text =
  '{"id":9007199254740993,"card":{"number":"4111 1111","cvv":123},"lines":[{"api_key":"k-12345"}],"note":"x"}';
const masked = (text: string, hidden?: Iterable<string>) => withoutSecrets(text, { redact: 'secrets' }, hidden);

function saved(edited: string, original: string, redact: RedactOptions['redact'] = 'secrets'): string {
  return restored(edited, original, json => redacted(json, redact, job));
}

describe('secrets', () => {
  test.each(
    `password dbPassword PGPASSWORD API_KEY apiKey accessToken cardNumber CVV x-authorization cookies privateKey
     private_key accessKey pwd pass auth jwt sessionId JSESSIONID otp pin signature accesstoken creditcard secretkey AccountKey`.split(
      /\s+/,
    ),
  )('%s is a secret', key => expect(isSecretKey(key)).toBe(true));

  test.each(
    `discard discarded cardinal key tokenizer secretary monkey keyApi passenger author shipping compass spinner design
     idempotencyKey tokenCount max_tokens cardType TokenExpiredError`.split(/\s+/),
  )('%s is not a secret', key => expect(isSecretKey(key)).toBe(false));

  test('are each replaced by their path, and everything else is shown as stored', () => {
    expect(redacted(text, 'secrets', job).text).toBe(
      '{"id":9007199254740993,"card":"‹hidden /card›","lines":[{"api_key":"‹hidden /lines/0/api_key›"}],"note":"x"}',
    );
    expect(redacted(text, 'all', job).text).toBe('"‹hidden payload›"');
    expect(redacted(text, 'none', job).text).toBe(text);
  });

  test('can be chosen by a function that gets each value and its path', () => {
    const seen: string[] = [];
    const { text: left } = redacted('{"a":[1,"b"]}', path => (seen.push(path), path === '/a/1'), job);

    expect(left).toBe('{"a":[1,"‹hidden /a/1›"]}');
    expect(seen).toEqual(['/a/0', '/a/1', '/a', '']);
  });

  test('stay hidden when a function chooses other values', () => {
    expect(redacted('{"token":"a","to":"b","id":1}', path => path === '/to', job).text).toBe(
      '{"token":"‹hidden /token›","to":"‹hidden /to›","id":1}',
    );
  });

  test.each([
    ['["Authorization","Token abc","Accept","*/*"]', '["Authorization","‹hidden /1›","Accept","*/*"]'],
    ['{"value":"abc","name":"X-Auth"}', '{"value":"‹hidden /value›","name":"X-Auth"}'],
  ])('that a neighbor names are hidden, and renaming it does not reveal them: %s', (stored, shown) => {
    expect(redacted(stored, 'secrets', job).text).toBe(shown);
    expect(() => saved(shown.replace('Auth', 'Note'), stored)).toThrow('would reveal');
  });

  test.each([
    'TokenExpiredError: jwt expired',
    'invalid card: expired',
    'AuthorizationFailed: The client may not write',
    'authorization_pending: the user has not finished',
    'Payment authorization: declined, insufficient funds (51)',
    'OAuth: invalid_grant',
    'auth: connection refused',
    'GET http://auth:8080/users?page=2 answered 503',
    'Bearer token is missing',
    '{"field":"password","message":"too short","methods":["card","cash"],"tokenCount":12}',
    '    at login (/app/auth/token.ts:12:3)',
  ])('are not suspected in %j', error => {
    expect(masked(error)).toBe(error);
    expect(redacted(JSON.stringify({ error }), 'secrets', job).hidden.size).toBe(0);
  });

  test.each(['a', 'A', 'token=', 'token="', 'pin:[', ';pwd=two words', 'cookie:', "['token',", '\\', ' ', 'bearer '])(
    'are found in a megabyte of %j',
    piece => {
      const long = `token=x ${piece.repeat(1_000_000 / piece.length)}\n\nBearer hunter2`;

      expect(masked(long)).not.toContain('hunter2');
      expect(redacted(JSON.stringify([long]), 'secrets', job).text).toBe('["‹hidden /0›"]');
    },
  );

  test('are restored when the rest was edited', () => {
    for (const redact of ['secrets', 'all', 'none'] as const) {
      const { text: shown } = redacted(text, redact, job);
      expect(saved(shown, text, redact)).toBe(text);
      expect(saved(shown.replace('"x"', '"y"'), text, redact)).toBe(
        redact === 'all' ? text : text.replace('"x"', '"y"'),
      );
    }
  });

  test('under duplicate keys stay distinct', () => {
    const twice = '{"token":"one","token":"two"}';
    const { text: shown } = redacted(twice, 'secrets', job);

    expect(shown).not.toMatch(/one|two/);
    expect(saved(shown, twice)).toBe(twice);
  });

  test('under 50,000 duplicate keys stay distinct', () => {
    const many = `{${Array.from({ length: 50_000 }, (_, index) => `"token":${index}`).join()}}`;
    const { text: shown, hidden } = redacted(many, 'secrets', job);

    expect(hidden.size).toBe(50_000);
    expect(saved(shown, many)).toBe(many);
  });

  test.each([
    ['a secret on each of 3,000 levels', '{"token":1,"next":'.repeat(3000) + '0' + '}'.repeat(3000), 'secrets'],
    ['secrets under a very long key', `{"${'k'.repeat(100_000)}":[${'{"token":1},'.repeat(100)}0]}`, 'secrets'],
    ['5,000 levels for a function to examine', '['.repeat(5000) + ']'.repeat(5000), () => false],
  ] as const)('a payload with %s is hidden entirely', (_, payload, redact) => {
    const { text: shown } = redacted(payload, redact, job);

    expect(shown.slice(0, 100)).toBe('"‹hidden payload›"');
    expect(saved(shown, payload, redact)).toBe(payload);
  });

  test.each([
    '{"note":"‹hidden /card›"}',
    '{"card":"see ‹hidden /card›"}',
    '{"‹hidden /card›":1}',
    '["‹hidden /card›"]',
  ])('can’t be moved to where they would be shown: %s', edited => {
    expect(() => saved(edited, text)).toThrow('can’t be moved');
  });

  test.each(['{"pwd":"‹hidden /pwd›"}', '{"a":"see \\u2039hidden›"}', '{"‹hidden":1}'])(
    'a mask that the stored payload lacks is refused, although that hides nothing: %s',
    edited => expect(() => saved(edited, '{"a":1}')).toThrow('doesn’t match a stored value'),
  );

  test('a mask that the stored payload has may stay', () => {
    expect(saved('{"a":"x ‹hidden› z"}', '{"a":"x ‹hidden› y"}')).toBe('{"a":"x ‹hidden› z"}');
  });

  test.each([
    'Authorization: Custom qxz zj',
    'sent header authorization: custom qxz',
    'sent with Authorization: Token qxz',
    'sent with Authorization: Custom qxz4',
    'Proxy-Authorization: Digest a="qxz", b=zj',
    'setCookie: a=qxz; b=zj',
    'cookieJar: a=qxz; b=zj',
    'authorizationToken: Token qxz',
    'auth: ann:qxz',
  ])('are masked to the end of %j', line => expect(masked(line)).toMatch(/^[^:]+: ‹hidden›$/));

  test('within a string are all that another text loses of it, unless its key or a neighbor names it', () => {
    const url = 'https://api.exmaple.com/hook?token=abcdef';
    const inText = (payload: object) => {
      return masked(
        `${url} https://api.exmaple.com/b abcdef`,
        redacted(JSON.stringify(payload), 'secrets', job).secrets,
      );
    };

    expect(inText({ url })).toBe('https://api.exmaple.com/hook?token=‹hidden› https://api.exmaple.com/b ‹hidden›');
    expect(inText({ secret: url })).not.toContain('exmaple');
    expect(inText({ name: 'secret', value: url })).not.toContain('exmaple');
  });

  test('are hidden in other texts, too', () => {
    const hidden = redacted(text, 'secrets', job).hidden.values();
    const error = 'Error: card 4111 1111 declined, password="hunter2", Authorization: Bearer abc.def\nstatus: 402';

    expect(withoutSecrets(error, { redact: 'secrets' }, hidden)).toBe(
      'Error: card ‹hidden› declined, password=‹hidden›, Authorization: ‹hidden›\nstatus: 402',
    );
    expect(withoutSecrets(error, { redact: 'none' }, hidden)).toBe(error);
  });

  test.each([
    ['Invalid credentials: password: hunter2, status: 401', 'Invalid credentials: ‹hidden› ‹hidden›, status: 401'],
    ['Invalid credentials: password="hunter2"', 'Invalid credentials: ‹hidden›‹hidden›'],
    ['Invalid token: "apiKey": "hunter2"', 'Invalid token: ‹hidden›: ‹hidden›'],
    ['password="my token=1", status: 401', 'password=‹hidden›, status: 401'],
  ])('are hidden after a key that is itself hidden: %s', (error, expected) => {
    expect(withoutSecrets(error, { redact: 'secrets' })).toBe(expected);
  });

  test.each(['hunter2', 'two words', 'a"b', 1234])('are hidden in JSON that is quoted as a string: %p', password => {
    const error = JSON.stringify({ body: JSON.stringify({ password, user: 'ann' }) });

    expect(withoutSecrets(error, { redact: 'secrets' })).toBe(
      String.raw`{"body":"{\"password\":‹hidden›,\"user\":\"ann\"}"}`,
    );
  });
});

describe('with random input', () => {
  const secretKeys = ['password', 'apiKey', 'API_KEY', 'x-auth-token', 'cardToken', 'pwd'];
  const otherKeys = ['id', 'url', 'message', 'Error', 'tokenizer', 'monkey'];

  /** A JSON text, and the same text with `placeholder` for the outermost values of secret keys. */
  function randomJson(random: Random, depth: number): { readonly json: string; readonly expected: string } {
    const kind = random.integer(0, depth === 0 ? 0 : 3);
    if (kind === 0) {
      const json = random.oneOf(['null', '-1.50E+2', '9007199254740993', '"pin"', '"\\\\"', '"\\",\\"id\\":{["']);
      return { json, expected: json };
    }

    const items = random.array(0, 4, () => {
      const { json, expected } = randomJson(random, depth - 1);
      const key = random.oneOf([...secretKeys, ...otherKeys, 'a/b~', '']);
      const spelled = random.oneOf([key, key.replace('e', '\\u0065')]);
      const prefix = kind === 1 ? ' ' : `"${spelled}"${random.oneOf([':', ' :\n'])}`;
      const isSecret = kind !== 1 && secretKeys.includes(key);
      return { json: prefix + json, expected: prefix + (isSecret ? 'placeholder' : expected) };
    });
    const [open, close] = kind === 1 ? '[]' : '{}';
    const joined = (field: 'json' | 'expected') => `${open}${items.map(item => item[field]).join()}${close}`;

    return { json: joined('json'), expected: joined('expected') };
  }

  test('a payload loses the values of its secret keys and nothing else', () => {
    return forSeeds(300, random => {
      const { json, expected } = randomJson(random, 4);
      const { text: shown } = redacted(json, 'secrets', job);

      expect(shown.replace(/"‹hidden [^›]*›\d*"/g, 'placeholder')).toBe(expected);
      expect(saved(shown, json)).toBe(json);
    });
  });

  const carriers: ReadonlyArray<(secret: string) => unknown> = [
    secret => ({ privateKey: secret }),
    secret => ['Authorization', `Token ${secret}`],
    secret => ({ name: 'X-Api-Key', value: secret }),
    secret => `https://example.org/reset?user=1&token=${secret}&lang=en`,
    secret => `postgres://app:${secret}@db/shop`,
    secret => `Server=db;Password=${secret};Encrypt=true`,
    secret => `Invalid API key: ${secret}`,
    secret => `sent Bearer ${secret} twice`,
  ];
  const headers: ReadonlyArray<(secret: string) => string> = [
    secret => `Authorization: Token ${secret}`,
    secret => `authorization: Digest username="ann", response="${secret}"`,
    secret => `Cookie: theme=dark; id=${secret}`,
    secret => `Server=db;Pwd=two ${secret};`,
    secret => `https://example.org/?password=a,${secret}`,
  ];

  test('a planted secret survives in neither a payload nor a text, and an edit restores it', () => {
    return forSeeds(500, random => {
      const secret = random.array(8, 20, () => random.oneOf([...'QXZJ'])).join('');
      const carrier = random.oneOf([...carriers, ...headers]);
      const wrappers = random.array(0, 3, () =>
        random.oneOf<(value: unknown) => unknown>([value => [1, value], body => ({ body }), JSON.stringify]),
      );
      const value = wrappers.reduce((inner, wrap) => wrap(inner), carrier(secret));
      const stored = JSON.stringify({ value, amount: 1 });
      const { text: shown, hidden } = redacted(stored, random.oneOf(['secrets', () => false] as const), job);

      expect([shown, masked(stored), masked(inspect(value, { depth: 9 }))].join('\n')).not.toMatch(/[QXZJ]{2}/);
      expect(saved(shown.replace('"amount":1', '"amount":2'), stored)).toBe(JSON.stringify({ value, amount: 2 }));
      if (carriers.includes(carrier) && !wrappers.includes(JSON.stringify)) {
        expect(masked(`login with ${secret} failed`, hidden.values())).toBe('login with ‹hidden› failed');
      }
    });
  });

  test('an error message loses the values after its secret keys and nothing else', () => {
    const values = ['hunter2', 'a=b:c', 'Basic abc.def', '"two words"', "'two words'", '"a\\"b"', '"a\\\\"'];

    return forSeeds(300, random => {
      const pairs = random.array(1, 4, () => {
        const key = random.oneOf([...secretKeys, ...otherKeys]);
        const context = random.oneOf(['', 'Error: ', 'url=https://example.org/', '"body":"']);
        const prefix = context + random.oneOf([`${key}=`, `${key}: `, `"${key}":`, `'${key}' = `]);
        const value = random.oneOf(values);
        const suffix = random.oneOf([', ', '& ', ';\n', '\n', ' ']);
        return [prefix + value + suffix, prefix + (secretKeys.includes(key) ? '‹hidden›' : value) + suffix];
      });
      const [message, expected] = [0, 1].map(index => pairs.map(pair => pair[index]).join(''));

      expect(withoutSecrets(message!, { redact: 'secrets' })).toBe(expected);
    });
  });

  test('an error message loses a secret of the payload that it quotes, verbatim or as JSON', () => {
    return forSeeds(100, random => {
      const secret = random.array(4, 8, () => random.oneOf([...'XYZ"\\\n$&.*漢'])).join('');
      const { hidden } = redacted(JSON.stringify({ card: { holder: secret } }), 'secrets', job);

      expect(
        withoutSecrets(
          `no ${secret} in (${JSON.stringify(secret).slice(1, -1)})`,
          { redact: 'secrets' },
          hidden.values(),
        ),
      ).toBe('no ‹hidden› in (‹hidden›)');
    });
  });
});
