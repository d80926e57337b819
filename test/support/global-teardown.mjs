export default async function globalTeardown() {
  await globalThis.__POSTGRES__?.stop();
  for (const server of globalThis.__MYSQL__) await server.stop();

  if (globalThis.__SKIPPED_POSTGRES__) {
    console.log(
      'Skipped the tests on PostgreSQL, which is not installed. To run them, install it ' +
        '(`apt-get install postgresql`, `brew install postgresql`) or set TEST_PG_URL.',
    );
  }
}
