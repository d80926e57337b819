import { Telemetry } from "./types-myHCOBmZ.cjs";
import "./index-DJLeWHV5.mjs";
interface OpenTelemetryOptions {
    readonly continueTrace?: boolean;
    readonly baggage?: boolean;
}
declare function openTelemetry(options?: OpenTelemetryOptions): Telemetry;
export { type OpenTelemetryOptions, openTelemetry };
