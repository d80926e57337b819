import { pathToFileURL } from 'node:url';

/** Imports an application file whose path is known only at run time. */
export function importFile(file: string): Promise<unknown> {
  return import(pathToFileURL(file).href);
}
