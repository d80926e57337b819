import { Telemetry } from "./types-C4v-XIz8.cjs";
import "./index-CRG_aI8O.cjs";
interface OpenTelemetryOptions {
    readonly continueTrace?: boolean;
    readonly baggage?: boolean;
}
declare function openTelemetry(options?: OpenTelemetryOptions): Telemetry;
export { type OpenTelemetryOptions, openTelemetry };
