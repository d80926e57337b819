import { JobsError } from '../core/basics/errors.ts';

/** The broker's client package, an optional peer dependency, isn't installed. */
export class MissingPackageError extends JobsError {
  readonly code = 'MISSING_PACKAGE';
  readonly packageName: string;

  constructor(packageName: string, options?: ErrorOptions) {
    super(
      `This transport requires the package ${packageName}, which isn't installed. Run: npm install ` + `${packageName}`,
      options,
    );
    this.packageName = packageName;
  }
}

/** For an installed package that lacks a feature. Some package managers only warn of a peer dependency's range. */
export function outdatedPackageError(packageName: string, minVersion: string, feature: string): MissingPackageError {
  const error = new MissingPackageError(packageName);
  const message = `mikro-orm-jobs needs ${packageName} ${minVersion} or later for ${feature}. Upgrade that package.`;

  return Object.assign(error, { stack: error.stack?.replace(error.message, message), message });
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
