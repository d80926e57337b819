import { JobsError } from '../core/basics/errors.ts';

/** The broker's client package, an optional peer dependency, isn't installed. */
export class MissingPackageError extends JobsError {
  readonly code = 'MISSING_PACKAGE';
  readonly packageName: string;

  /** @param options `message` replaces the whole message */
  constructor(packageName: string, options: ErrorOptions & { message?: string } = {}) {
    const missing = `This transport requires the package ${packageName}, which isn't installed.`;
    super(options.message ?? `${missing} Run: npm install ${packageName}`, options);
    this.packageName = packageName;
  }
}

/** @throws MissingPackageError if the client isn't installed */
export async function clientOf<T>(packageName: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load();
  } catch (error) {
    // Other load errors are rethrown unchanged.
    const isMissing =
      /(Cannot find|could not be found|not found).*/i.test(String(error)) && String(error).includes(packageName);
    throw isMissing ? new MissingPackageError(packageName, { cause: error }) : error;
  }
}
