import { Webhook } from "./types-myHCOBmZ.cjs";
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { type Webhook, sendWebhook };
