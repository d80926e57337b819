import { Webhook } from "./types-C4v-XIz8.cjs";
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { type Webhook, sendWebhook };
