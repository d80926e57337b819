import { expect, test } from '@jest/globals';
import { eventually } from '../faults/processes/support/wait.ts';
import { describeWithKafka } from './support/describe-with-kafka.ts';
import { withApp, type App } from './support/exiting.ts';
import { apiKeys } from './support/kafka-proxy.ts';
import { useKafka } from './support/service.ts';

describeWithKafka('a process with a Kafka relay and consumer', () => {
  const setting = useKafka();

  // The cases run side by side, because they mostly wait.
  test('ends within 30 s of SIGTERM while the broker is silent, also with an unanswered commit', async () => {
    const beforeCommit = async (app: App) => {
      await silenceAt(app, apiKeys.offsetCommit, apiKeys.offsetFetch, apiKeys.offsetFetch);
      return app.terminate();
    };
    const atCommit = async (app: App) => {
      await silenceAt(app, apiKeys.offsetCommit);
      return [await app.terminate(), /hasn't answered a commit/.test(app.child.stdout())];
    };

    expect(
      await Promise.all([
        withApp(setting, { ending: 'an empty event loop' }, beforeCommit),
        withApp(setting, { ending: 'stopOnSignals()', config: { 'group.protocol': 'classic' } }, atCommit),
      ]),
    ).toEqual([0, [143, true]]);
  });
});

/** Silences the broker at the last of these requests. */
async function silenceAt({ proxy }: App, ...requests: number[]): Promise<void> {
  proxy.onRequest = apiKey => {
    if (apiKey === requests[0]) requests.shift();
    if (requests.length === 0) proxy.begin('silent');
  };
  await eventually(() => requests.length === 0);
}
