import { Webhook } from "./types-7bU_OyIX.cjs";
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { type Webhook, sendWebhook };
