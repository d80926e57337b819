import { suite } from './test/suites.mjs';

// `npm test -- --suite mysql` runs this once for each major of MikroORM.
const major = process.env.MIKRO_ORM_MAJOR === '6' ? 6 : 7;
const { default: base } = await import(major === 6 ? './jest.v6.config.mjs' : './jest.config.mjs');

process.env.DRIVERS ??= 'mysql,mariadb';

/** @type {import('jest').Config} */
export default { ...base, ...suite(`mysql${major}`) };
