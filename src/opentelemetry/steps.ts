import { context } from '@opentelemetry/api';
import { errorClassOf, errorSummary } from './error-summary.ts';
import { endSpan, startSpan, withSpan } from './spans.ts';

/** Runs a step in a child span of its attempt. The span has neither the name's suffix nor the value. */
export async function inStepSpan<T>(name: string, next: () => Promise<T>): Promise<T> {
  const active = context.active();
  const span = startSpan(`step ${name}`, {}, active);

  try {
    const result = await withSpan(span, active, next);
    endSpan(span, null);
    return result;
  } catch (error) {
    endSpan(span, { type: errorClassOf(error), summary: errorSummary(error) });
    throw error;
  }
}
