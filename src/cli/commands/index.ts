import { changes } from './changes.ts';
import { commandFor, reschedule } from './change-jobs.ts';
import type { Command } from './command.ts';
import { dashboard } from './dashboard.ts';
import { replayMessages } from './dead-messages.ts';
import { doctor } from './doctor.ts';
import { find, list } from './list.ts';
import { limitCommands } from './limits.ts';
import { messageCommands, messages } from './messages.ts';
import { queueCommands } from './queues.ts';
import { recurringCommands } from './recurring.ts';
import { runAgain } from './run-again.ts';
import { show } from './show.ts';
import { showMessage } from './show-message.ts';
import { status } from './status.ts';
import { tail } from './tail.ts';
import { workflowCommands } from './workflows.ts';

/** All commands, in the order of `--help`. */
export const commands: readonly Command[] = [
  status,
  list,
  find,
  show,
  ...changes.map(commandFor),
  runAgain,
  reschedule,
  ...workflowCommands,
  ...queueCommands,
  ...limitCommands,
  ...recurringCommands,
  messages,
  showMessage,
  ...messageCommands,
  replayMessages,
  tail,
  doctor,
  dashboard,
];
