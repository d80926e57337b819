import { Webhook } from "./types-e93dab67.cjs";
export declare function sendWebhook(webhook: Webhook): Promise<void>;
export type { Webhook };
