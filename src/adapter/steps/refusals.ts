import { helper } from '@mikro-orm/core';
import { listedName, permanentStepError, type StepError } from '../../core/job/steps.ts';

/** Stands for the final transaction where a step's name is expected. No step can have it, because of its space. */
export const finalTransaction = 'final transaction';

const passIds = 'Load entities in the step that uses them, and return ids or values from steps.';

export function heldOutsideSteps(step: string, entity: object): StepError {
  return refusal(
    step,
    `${subject(step)} can't begin, because \`job.em\` holds ${named(entity)} that was loaded or created outside the ` +
      `steps. ${passIds} Outside steps, read with \`disableIdentityMap: true\` or \`job.em.fork()\`.`,
  );
}

/** @param step undefined outside steps @param owner the step that loaded the entity, if one did */
export function foreignWrite(step: string | undefined, entity: object, owner: string | undefined): StepError {
  return refusal(
    step ?? owner,
    `${subject(step)} changed or removed ${named(entity)} ${origin(owner, step)}. ${passIds}`,
  );
}

/** For a change whose author is unknown. @param step the one that was about to be stored */
export function changedAfterStep(step: string | undefined, entity: object, owner: string): StepError {
  const place = step === undefined ? 'after that step had ended' : `in or before ${subject(step)}`;
  return refusal(step ?? owner, `${named(entity)} ${origin(owner, step)} was changed ${place}. ${passIds}`);
}

export function foreignRelation(step: string | undefined, entity: object, owner: string): StepError {
  return refusal(
    step ?? owner,
    `${subject(step)} assigned ${named(entity)} ${origin(owner, step)} to a relation. Return its id from that step, ` +
      'and load the entity again or use `em.getReference()`.',
  );
}

export function lostUpdate(step: string, other: string, entity: object, property: string): StepError {
  return refusal(
    step,
    `${subject(step)} would overwrite \`${property}\` of ${named(entity)}, which ${subject(other)} has changed in ` +
      'parallel. Change it after the branches, with `raw()`, or in `job.transactionalStep()` calls, which take turns.',
  );
}

export function changedBesideRolledBack(step: string, entity: object): StepError {
  return refusal(
    step,
    `${subject(step)} caught the error of a flush or transaction, and its other changes can't be told from the ` +
      `rolled-back ones of ${named(entity)}. Call \`job.em.clear()\` after the error, and load the entities again.`,
  );
}

export function droppedByHook(step: string, entity: object): StepError {
  return refusal(
    step,
    `MikroORM did not write ${named(entity)} that a hook persisted during a flush of ${subject(step)}. Persist it in ` +
      '`beforeFlush`, or write it with `em.insert()`.',
  );
}

export function unflushedInOtherOrm(step: string, entity: object): StepError {
  return refusal(
    step,
    `${subject(step)} ended with an unflushed change to ${named(entity)} of another ORM, which can't commit with ` +
      "the checkpoint. Flush that ORM's EntityManager in the step.",
  );
}

export function unflushedOutsideSteps(entity: object): StepError {
  return refusal(
    undefined,
    `The handler ended with an unflushed change to ${named(entity)}. Make the change in a step or in ` +
      '`job.transactional()`.',
  );
}

export function unflushedInBranch(entity: object): StepError {
  return refusal(
    undefined,
    `A branch of \`job.parallel()\` ended with an unflushed change to ${named(entity)}. Make the change in a step.`,
  );
}

export function changedAcrossBranches(entity: object): StepError {
  return refusal(
    undefined,
    `A change to ${named(entity)} was never flushed. Each branch of \`job.parallel()\` has its own EntityManager, ` +
      `which writes only its own entities. ${passIds}`,
  );
}

export function branchInTransaction(): StepError {
  return refusal(
    undefined,
    "`job.parallel()` was called in a transaction, which its branches can't share. Call it outside.",
  );
}

export function leftOpen(step: string | undefined): StepError {
  return refusal(
    step,
    `${subject(step)} ended with an open transaction or a running flush. Await each flush and commit, or use ` +
      '`job.transactionalStep()`.',
  );
}

/** Permanent, because a retry skips the stored steps, and so could succeed without the write. */
function refusal(step: string | undefined, message: string): StepError {
  return permanentStepError(step ?? '', message[0]!.toUpperCase() + message.slice(1));
}

/** A suffix is left out: it is the user's data, and would split a group of dead letters. */
function subject(step: string | undefined): string {
  if (step === undefined) return 'the handler';
  return step === finalTransaction ? '`job.transactional()`' : `the step "${listedName(step)}"`;
}

function origin(owner: string | undefined, step: string | undefined): string {
  if (owner === undefined) return 'from outside the steps';
  if (owner === step) return 'from an earlier page';
  return subject(owner) === subject(step) ? `from another step "${listedName(owner)}"` : `from ${subject(owner)}`;
}

function named(entity: object): string {
  return `an entity ${helper(entity).__meta.className}`;
}
