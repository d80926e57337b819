import fs from 'node:fs';
import path from 'node:path';

/** The versions whose data is recorded: each has a folder. */
export const releases = fs.readdirSync(import.meta.dirname).filter(name => /^\d/.test(name));

/** The versions whose programs must keep working. Each has samples, and an application in `test/hosts`. */
export const releasesWithPrograms = releases.filter(release =>
  fs.existsSync(path.join(import.meta.dirname, release, 'samples')),
);

/** The release whose processes may run beside those of the working tree. */
export const lastRelease = { version: '1.6.0', commit: '7817c9d6' } as const;
