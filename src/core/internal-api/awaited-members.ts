/** The progress message of a cancel job that is snoozed before its handler. The dashboard reads it. */
export const awaitedMembersNote = 'Waiting for the cancelled members of its workflow to end.';
