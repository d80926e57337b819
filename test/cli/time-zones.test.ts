import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { isTimeZone } from '../../src/core/input/parse-time.ts';

const parser = new URL('../../src/core/input/parse-time.ts', import.meta.url).href;

test.each([
  ['Asia/Tokyo', '03:00'],
  ['JST-9', '03:00'],
  ['', '12:00'],
])('with TZ=%s, a typed noon is %s UTC', (TZ, utc) => {
  const program = `
    import { parseTime } from '${parser}';
    console.log(parseTime('2030-07-01T12:00', { now: 0, role: 'at' }).at.toISOString());
  `;

  const printed = execFileSync(process.execPath, ['--input-type=module', '--eval', program], { env: { TZ } });

  expect(String(printed).trim()).toBe(`2030-07-01T${utc}:00.000Z`);
});

test('an abbreviation for which there are no offsets is not a time zone', () => {
  expect(['Europe/Berlin', 'PST', 'Mars/Base'].map(isTimeZone)).toEqual([true, false, false]);
});
