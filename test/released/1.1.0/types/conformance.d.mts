export * from "./conformance.cjs";
