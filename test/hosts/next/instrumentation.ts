export async function register() {
  if (process.env.NEXT_RUNTIME === 'nodejs') {
    const { orm } = await import('./lib/orm');
    await orm.migrator.up(); // with several instances, migrate once before the deployment instead

    const { startExecutor } = await import('./lib/jobs');
    await startExecutor();
  }
}
