import type { BrokerOutage, Fault } from '../contracts.ts';
import { lease } from '../harness/cell.ts';
import { expectAlarm, expectLogged, expectProgress } from '../harness/invariants.ts';
import { addWorkload } from '../harness/workload.ts';

const relayBatchSize = 500;
const outages: Record<BrokerOutage, string> = {
  down: 'broker down',
  silent: 'broker accepts the connection and stays silent',
  'flow control': 'broker applies flow control',
  'queue deleted': 'broker queue deleted',
  slow: 'a batch takes longer than its timeout',
};

export const faults = (Object.keys(outages) as BrokerOutage[]).map((outage): Fault => ({
  name: outages[outage],
  exemption: role => (role.breakBroker === undefined ? `the ${role.name} talks to no broker` : null),
  run: async cell => {
    await addWorkload(cell);
    const worker = await cell.spawn();
    // Time doesn't stand still for Kafka, and an outage during a consumer's first connect makes its start fail.
    await cell.until("Progress: start() doesn't resolve", lease, () => worker.isStarted, 1);
    const { cause, restore } = await cell.role.breakBroker!(cell, outage);
    const backlog = await (outage === 'slow' ? cell.add(relayBatchSize + 5) : cell.addBacklog());

    // AMQP clients notice silence after two or three heartbeat intervals of a minute.
    await expectLogged(cell, cause, (outage === 'silent' ? 3 : 2) * lease);
    await (outage === 'slow' ? expectProgress(cell, backlog) : expectAlarm(cell, 10 * lease));
    await restore();
  },
}));
