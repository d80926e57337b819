export { watchSavepoint } from './transaction-commands.ts';
