import type { DependenciesBy } from '../dialect.ts';
import { Raw, sql } from '../statement.ts';

export const dependenciesBy: DependenciesBy = (t, by, { scopeHash, id }) => sql`
  from ${t.dependency} d
  where d.scope_hash = ${new Raw(scopeHash)} and d.${new Raw(by)} = ${new Raw(id)}
`;
