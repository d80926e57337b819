export { Migration20261130000008_durable_steps } from '../../../../migrations/index.ts';
