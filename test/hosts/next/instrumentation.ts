export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { orm, startExecutor } = await import('./lib/jobs');
    // With several instances, migrate once before the deployment instead.
    await orm.migrator.up();
    await startExecutor();
  }
}
