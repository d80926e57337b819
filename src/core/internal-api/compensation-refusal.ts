/** Marks the error that refuses to continue a workflow after its `onCancel` job. The dashboard and the CLI show it as a result. */
export const isCompensationRefusal: unique symbol = Symbol.for('mikro-orm-jobs.isCompensationRefusal');
