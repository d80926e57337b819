import { queryRows, type Check } from './check.ts';

export const journal: Check = {
  name: 'the journal of SQLite',
  on: 'sqlite',
  run: async invocation => {
    const [row] = await queryRows<{ readonly journal_mode: string }>(invocation, 'pragma journal_mode');
    return ['wal', 'memory'].includes(row!.journal_mode)
      ? []
      : [
          {
            level: 'risky',
            problem: `The journal mode is ${row!.journal_mode}, so readers block writers.`,
            remedy: ['pragma journal_mode = wal'],
          },
        ];
  },
};

export const integrity: Check = {
  name: 'the file is sound',
  on: 'sqlite',
  run: async invocation => {
    const rows = await queryRows<{ readonly quick_check: string }>(invocation, 'pragma quick_check(3)');
    const problems = rows.map(({ quick_check }) => quick_check).filter(text => text !== 'ok');

    return problems.length === 0
      ? []
      : [
          {
            level: 'broken',
            problem: `The database file is corrupt: ${problems.join('; ')}`,
            remedy: ['Restore a backup.'],
          },
        ];
  },
};
