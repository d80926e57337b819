import { Webhook } from "./types-B9XDKulX.cjs";
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { type Webhook, sendWebhook };
