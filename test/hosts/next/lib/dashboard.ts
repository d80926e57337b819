import { createDashboard, type DashboardAccess } from 'mikro-orm-jobs/dashboard';
import { cookies } from 'next/headers';
import { jobs } from './jobs';

export const dashboard = createDashboard({ jobs });

/** A fake login. */
export async function user(): Promise<string | undefined> {
  return (await cookies()).get('user')?.value;
}

export function accessOf(user?: string): DashboardAccess | null {
  return user === undefined ? null : { actor: user, may: 'act', scopes: 'all' };
}
