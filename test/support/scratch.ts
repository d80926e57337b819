import fs from 'node:fs';
import os from 'node:os';

/** Where to create many short-lived files: a file system in memory if it has room, or else the temporary folder. */
export function scratchRoot(): string {
  const space = fs.existsSync('/dev/shm') ? fs.statfsSync('/dev/shm') : { bavail: 0, bsize: 0 };

  return space.bavail * space.bsize > 4e9 ? '/dev/shm' : os.tmpdir();
}
