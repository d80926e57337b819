// Exits when the pipe to the parent closes, so that a killed test run leaves no child processes behind.
process.stdin.on('end', () => process.exit(1)).resume();
process.stdin.unref();
