import { Utils } from '@mikro-orm/core';

/** MikroORM 6, and 7 from 7.3 on, open a savepoint only after its sibling has ended. */
export const siblingSavepointsOverlap = /^7\.[0-2]\./.test(Utils.getORMVersion());
