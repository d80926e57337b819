export * from "./webhook.cjs";
