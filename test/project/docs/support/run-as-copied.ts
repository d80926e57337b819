// Runs a program that was copied from a page, in the folder where it is.
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import './as-installed.mjs';

const [program] = process.argv.splice(1, 2).slice(1) as [string];
process.argv.splice(1, 0, program);
process.chdir(path.dirname(program));
await import(pathToFileURL(program).href);
