/** New due jobs with the same queue, definition and priority. */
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
