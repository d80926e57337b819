export * from "./memory.cjs";
