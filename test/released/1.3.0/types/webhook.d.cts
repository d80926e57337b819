import { Webhook } from "./types-BmCUoIp7.cjs";
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { type Webhook, sendWebhook };
