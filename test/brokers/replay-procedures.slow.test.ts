// Follows the procedures of docs/dead-messages.md on RabbitMQ and NATS. test/kafka has a file of the same name.
import { describeWith } from '../support/describe-with.ts';
import { manualServers } from './support/manual-queues.ts';
import { testReplayProcedures } from './support/replay-procedures.ts';

for (const { title, program, find, start } of manualServers) {
  describeWith(program, find() !== null)(`the manual's replay procedures on ${title}`, () => {
    testReplayProcedures(() => start(find()!));
  });
}
