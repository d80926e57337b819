export { openTelemetry, type OpenTelemetryOptions } from './instrumentation.ts';
