import { Telemetry } from "./types-BmCUoIp7.cjs";
import "./index-5yp_tWVN.mjs";
interface OpenTelemetryOptions {
    readonly continueTrace?: boolean;
    readonly baggage?: boolean;
}
declare function openTelemetry(options?: OpenTelemetryOptions): Telemetry;
export { type OpenTelemetryOptions, openTelemetry };
