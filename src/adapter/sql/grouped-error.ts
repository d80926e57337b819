import { comparedLength, detailMarkers } from '../../core/input/error-summary.ts';
import { Raw, sql, type Statement } from './statement.ts';

/**
 * As much of a stored error as its group's pattern needs. A cause follows the stack trace, so an error with one is read
 * whole. Of the others, the compared characters suffice, plus one for a line break.
 */
export function groupedError(name: string): Statement {
  const column = new Raw(name);
  const [cause, issue] = detailMarkers.map(marker => sql`${column} like ${`%${marker}%`}`);

  return sql`case when ${cause!} or ${issue!} then ${column} else substr(${column}, 1, ${new Raw(`${comparedLength + 1}`)}) end`;
}
