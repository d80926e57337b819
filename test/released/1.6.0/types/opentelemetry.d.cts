import { Telemetry } from "./types-e93dab67.cjs";
import "./index-f193bd8b.cjs";
interface OpenTelemetryOptions {
    readonly continueTrace?: boolean;
    readonly baggage?: boolean;
}
export declare function openTelemetry(options?: OpenTelemetryOptions): Telemetry;
export type { OpenTelemetryOptions };
