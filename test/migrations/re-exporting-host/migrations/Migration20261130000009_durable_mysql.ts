export { Migration20261130000009_durable_mysql } from '../../../../migrations/index.ts';
