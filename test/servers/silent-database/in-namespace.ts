// Replaces itself with a program in a network namespace, so that the program keeps this process's id, pipes and flags.
//   in-namespace.ts <namespace> <program> <its arguments>…
const [namespace, ...program] = process.argv.slice(2) as [string, ...string[]];
const { execve } = process as unknown as { execve(file: string, args: string[], env: object): never };
const command = ['ip', 'netns', 'exec', namespace, process.execPath, ...process.execArgv, ...program];

execve('/usr/bin/env', ['env', ...command], process.env);
