import { JobsError } from './errors.ts';

/** The database server is too old, or a setting of the server or the driver is unsafe. Nothing was written. */
export class UnsupportedDatabaseError extends JobsError {
  readonly code = 'UNSUPPORTED_DATABASE';
  /** What to change, such as `version` or `autocommit`. */
  readonly setting: string;

  constructor(setting: string, found: string, fix: string) {
    super(`mikro-orm-jobs doesn't support ${found}. ${fix}`);
    this.setting = setting;
  }
}
