import base, { withMikroOrm } from './jest.config.mjs';
import { suite } from './test/suites.mjs';

// `npm test -- --suite oldest` runs this once for each major of MikroORM.
const version = process.env.MIKRO_ORM_MAJOR === '6' ? '6.6.0' : '7.0.0';

/** @type {import('jest').Config} */
export default { ...base, ...suite('oldest'), ...withMikroOrm(version) };
