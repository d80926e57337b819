// Runs an example: by default the shop in examples/outbox-handler.
//   npm run example [-- [dashboard|import|tasks|task-server|two-databases|test|kill] <its arguments>…]
import { programOf, runProgram } from './dispatch.mjs';

const [program, args] = programOf(
  {
    dashboard: 'examples/dashboard-shop/main.ts',
    import: 'examples/resumable-import/main.ts',
    tasks: 'examples/task-outbox/main.ts',
    'task-server': 'examples/task-outbox/server.ts',
    'two-databases': 'examples/two-databases/main.ts',
    test: 'examples/outbox-handler/jobs.test.ts',
    kill: 'scripts/kill-example.mjs',
  },
  'examples/outbox-handler/main.ts',
);

await runProgram(program, args);
