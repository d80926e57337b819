import fs from 'node:fs';
import path from 'node:path';

/**
 * Records which process runs which job in files, so that it survives database faults. A file left by a killed process
 * is ignored.
 */
export class LiveJobs {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    fs.mkdirSync(folder, { recursive: true });
  }

  /** Returns the id of a live process that is already running the job, or null. */
  begin(jobId: string): number | null {
    const file = this.#file(jobId);
    const owner = Number(read(file) ?? 0);
    fs.writeFileSync(file, String(process.pid));

    return owner !== 0 && isAlive(owner) ? owner : null;
  }

  end(jobId: string): void {
    fs.rmSync(this.#file(jobId), { force: true });
  }

  #file(jobId: string): string {
    return path.join(this.#folder, encodeURIComponent(jobId));
  }
}

function read(file: string): string | null {
  try {
    return fs.readFileSync(file, 'utf8');
  } catch {
    return null;
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch {
    return false;
  }
}
