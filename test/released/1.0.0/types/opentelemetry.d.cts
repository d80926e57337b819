import { Telemetry } from "./types-B9XDKulX.cjs";
import "./index-BtCAbS1i.cjs";
interface OpenTelemetryOptions {
    readonly continueTrace?: boolean;
    readonly baggage?: boolean;
}
declare function openTelemetry(options?: OpenTelemetryOptions): Telemetry;
export { type OpenTelemetryOptions, openTelemetry };
