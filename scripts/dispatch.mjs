// Lets one npm script run several programs, chosen by its first argument.
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { root } from './run.mjs';

/** Returns the program that the first argument names, or else `fallback`, and the arguments to pass to it. */
export function programOf(programs, fallback) {
  const args = process.argv.slice(2);
  const [name = ''] = args;

  if (Object.hasOwn(programs, name)) return [programs[name], args.slice(1)];
  if (fallback !== undefined && (name === '' || name.startsWith('-'))) return [fallback, args];

  exitWithChoices('The first argument', Object.keys(programs), name);
}

/** Runs a program as if Node had been started with it. It runs in this process, so that signals reach it. */
export async function runProgram(file, args) {
  const program = path.join(root, file);
  process.argv.splice(1, Infinity, program, ...args);
  await import(pathToFileURL(program).href);
}

export function exitWithChoices(subject, choices, given) {
  console.error(`${subject} must be one of ${choices.join(', ')}${given ? `, but is "${given}"` : ''}.`);
  process.exit(2);
}
