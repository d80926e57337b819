import { Telemetry } from "./telemetry-BAJCgdCb.mjs";
import "./index-fNk78C_z.mjs";
interface OpenTelemetryOptions {
    readonly continueTrace?: boolean;
}
declare function openTelemetry(options?: OpenTelemetryOptions): Telemetry;
export { type OpenTelemetryOptions, openTelemetry };
