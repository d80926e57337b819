export { Migration20261130000010_durable_subjects_logs } from '../../../../migrations/index.ts';
