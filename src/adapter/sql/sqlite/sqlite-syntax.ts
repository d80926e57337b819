import { sql } from '../statement.ts';
import { standardSyntax, type Syntax } from '../syntax.ts';

export const sqliteSyntax: Syntax = {
  ...standardSyntax,

  // `{ scope: { id: number } }` needs no `json_extract`, and takes a third of the time of a `values` list.
  numberedJobs: jobs => {
    const byScope = new Map<string, string[]>();
    for (const [scopeHash, id, number] of jobs) {
      if (!byScope.has(scopeHash)) byScope.set(scopeHash, []);
      byScope.get(scopeHash)!.push(`${JSON.stringify(id)}:${number}`);
    }
    const scopes = [...byScope].map(([scopeHash, entries]) => `${JSON.stringify(scopeHash)}:{${entries.join()}}`);

    return sql`select scope.key, job.key, job.value from json_each(${`{${scopes.join()}}`}) scope, json_each(scope.value) job`;
  },
};
