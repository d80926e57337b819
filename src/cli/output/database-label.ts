import type { Invocation } from '../commands/command.ts';
import { styled, type Span } from './span.ts';

/** `shop on db.internal`: starts every command's output, so that the user sees which database it is connected to. */
export function databaseLabel({ database }: Pick<Invocation, 'database'>): Span {
  return styled('bold', database.host === null ? database.name : `${database.name} on ${database.host}`);
}
