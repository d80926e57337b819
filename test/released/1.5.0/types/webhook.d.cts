import { Webhook } from "./types-DZqkyUjl.cjs";
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { type Webhook, sendWebhook };
