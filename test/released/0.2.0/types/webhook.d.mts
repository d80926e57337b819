interface Webhook {
    readonly url: string | URL;
    readonly secret: string;
    readonly id: string;
    readonly body: string;
    readonly signal?: AbortSignal;
    readonly headers?: Readonly<Record<string, string>>;
}
declare function sendWebhook(webhook: Webhook): Promise<void>;
export { Webhook, sendWebhook };
