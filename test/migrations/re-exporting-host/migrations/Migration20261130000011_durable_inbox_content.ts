export { Migration20261130000011_durable_inbox_content } from '../../../../migrations/index.ts';
