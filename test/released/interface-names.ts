import { commands } from '../../src/cli/commands/index.ts';
import { commonOptions } from '../../src/cli/options/option.ts';
import { actions } from '../../src/dashboard/actions/all-actions.ts';
import { pages } from '../../src/dashboard/pages/all-pages.ts';

/** The names that shell scripts and bookmarks depend on: CLI commands with their flags, and dashboard routes. */
export function interfaceNames() {
  return {
    commands: Object.fromEntries(
      commands.map(({ name, options }) => [name, Object.keys({ ...options, ...commonOptions })]),
    ),
    dashboardPages: Object.keys(pages),
    dashboardActions: Object.keys(actions),
  };
}
