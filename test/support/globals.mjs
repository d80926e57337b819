// What `@jest/globals` resolves to outside Jest's sandbox; see runner.mjs.
export const { afterAll, afterEach, beforeAll, beforeEach, describe, expect, jest, test } = globalThis.__JEST_GLOBALS__;
