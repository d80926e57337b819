export { Migration20261130000006_durable_results_dedupe } from '../../../../migrations/index.ts';
