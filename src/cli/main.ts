#!/usr/bin/env node
import { connect } from './orm/connect.ts';
import { processTerminal } from './process-terminal.ts';
import { run } from './run.ts';

void run(process.argv.slice(2), processTerminal(), connect).then(exitCode => {
  process.exitCode = exitCode;
  // Exit once stdout is flushed: handles opened by the application's configuration must not keep the process alive.
  process.stdout.write('', () => process.exit());
});
