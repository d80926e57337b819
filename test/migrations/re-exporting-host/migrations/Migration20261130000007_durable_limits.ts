export { Migration20261130000007_durable_limits } from '../../../../migrations/index.ts';
