// Generates documentation: the API reference, the list of conformance tests, or the dashboard's screenshots.
//   npm run docs -- api|conformance|pictures
import { programOf, runProgram } from './dispatch.mjs';

const [program, args] = programOf({
  api: 'node_modules/typedoc/dist/cli.js',
  conformance: 'scripts/conformance-facts.mjs',
  pictures: 'test/browser/pictures.mjs',
});

await runProgram(program, args);
