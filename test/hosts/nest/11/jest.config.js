// As Nest's CLI generates it: CommonJS, ts-jest, no flag for ESM, and nothing transformed in node_modules.
module.exports = {
  testEnvironment: 'node',
  testMatch: ['<rootDir>/*.spec.ts'],
  transform: { '\\.ts$': ['ts-jest', { tsconfig: 'tsconfig.spec.json' }] },
};
