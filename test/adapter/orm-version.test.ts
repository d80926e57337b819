import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { Utils } from '@mikro-orm/core';
import { jobEntities, Jobs, UnsupportedVersionError } from '../../src/index.ts';
import { createOrm, dropOrm, mikroOrmMajor, type TestOrm } from '../support/orm.ts';

// test/hosts/outdated has real installations of older versions.
const { refused, accepted } = {
  // A bundled MikroORM 6 reports 'N/A', or what the application's package.json says.
  6: {
    refused: ['6.6.2', '6.6.16', '6.6.16-dev.4'],
    accepted: ['6.6.18-dev.1', 'N/A', undefined, '1.0.0', '6.1.0', '7.0.0'],
  },
  7: { refused: ['7.0.0', '7.2.15', '7.2.6-dev.1'], accepted: ['7.2.17-dev.0', '7.10.0', '[[MIKRO_ORM_VERSION]]'] },
}[mikroOrmMajor];

let orm: TestOrm;
beforeAll(async () => void (orm = await createOrm('sqlite', jobEntities)));
afterEach(() => void jest.restoreAllMocks());
afterAll(() => dropOrm(orm));

test.each(refused)('new Jobs() refuses MikroORM %s, and names both versions', version => {
  jest.spyOn(Utils, 'getORMVersion').mockReturnValue(version);

  expect(() => new Jobs({ orm })).toThrow(UnsupportedVersionError);
  expect(() => new Jobs({ orm })).toThrow(`requires MikroORM ^6.6.17 || ^7.2.16, but found ${version}.`);
});

test.each<string | undefined>(accepted)('new Jobs() accepts a MikroORM that reports %s', version => {
  jest.spyOn(Utils, 'getORMVersion').mockReturnValue(version!);

  expect(() => new Jobs({ orm })).not.toThrow();
});
