/** The new due jobs of one lane, which is a combination of queue, definition (name and version) and priority. */
export interface DueLane {
  readonly queue: string;
  readonly name: string;
  readonly version: string;
  readonly priority: number;
  /** The number of jobs. */
  readonly count: number;
}

/** The lanes that have due jobs, or `'anywhere'` if a poll query must find them. */
export type DueLanes = 'anywhere' | readonly DueLane[];
