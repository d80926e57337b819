export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { orm, startExecutor } = await import('./lib/jobs');
    await orm.migrator.up(); // with several instances, migrate once before the deployment instead
    await startExecutor();
  }
}
