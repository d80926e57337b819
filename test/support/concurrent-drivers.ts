import { describe } from '@jest/globals';
import { drivers, type Driver } from './orm.ts';

/** Like `forEachDriver`, for tests of concurrent transactions. SQLite has one writer. */
export function forEachConcurrentDriver(define: (driver: Exclude<Driver, 'sqlite'>) => void): void {
  const servers = drivers.filter(driver => driver !== 'sqlite');
  describe.each(servers.length > 0 ? servers : ['postgresql' as const])('on %s', define);
}
