import type { Role } from '../contracts.ts';

/** A file of `roles/` exports one `role`, or several `roles`, such as one for each broker. */
export async function rolesAt(url: string): Promise<readonly Role[]> {
  const module = (await import(url)) as { role: Role } | { roles: readonly Role[] };

  return 'roles' in module ? module.roles : [module.role];
}
