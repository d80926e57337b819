// Generates documentation: the API reference, the list of conformance tests, the dashboard's screenshots, the site, or the SQL snapshots.
//   npm run docs -- api|conformance|pictures|site|sql
import { programOf, runProgram } from './dispatch.mjs';

const [program, args] = programOf({
  api: 'node_modules/typedoc/dist/cli.js',
  conformance: 'scripts/conformance-facts.mjs',
  pictures: 'test/browser/pictures.mjs',
  site: 'site/build.mjs',
  sql: 'scripts/sql-snapshots.ts',
});

await runProgram(program, args);
