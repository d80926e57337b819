import { defaultCells } from './cells/defaults.mjs';
import { deploymentCells } from './cells/deployments.mjs';
import { enqueueingCells } from './cells/enqueueing.mjs';
import { featureCells } from './cells/features.mjs';
import { kafkaCells } from './cells/kafka.mjs';
import { limitCells } from './cells/limits.mjs';
import { mysqlCells } from './cells/mysql.mjs';
import { pipelineCells } from './cells/pipeline.mjs';
import { tunedCells } from './cells/tuned.mjs';
import { workflowCells } from './cells/workflows.mjs';
import { workloadCells } from './cells/workloads.mjs';

/**
 * A cell is one condition, and one table of the report. `run(rig, shape)` measures one of its `variants` and returns figures by
 * their column titles. `shape` describes the jobs and the deployment:
 *
 * - `kinds`, `queues`, `priorities`, `bytes`, `hasOwnIds`, `keys`, `key`: the jobs, see host/job-factory.mjs
 * - `rttMs`, `isPooled`, `connections`, `mikroOrm`: the network delay, PgBouncer, the pool size, the major version
 * - `stages`, `hasApplication`: a peer also loads MikroORM, in the producer or in every process
 * - `feature`: an optional feature that our jobs use, see systems/ours.mjs
 * - `limit`: the `limit` option of our definitions, without its `key`
 * - `heapMiB`: the heap limit of each process
 * - `isProducerOnly`: no worker process is started
 * - `adapter`, `callers`: the module of systems/ that replaces the system's own, and its concurrency
 * - `size`, `needsNats`: the batch size of the message pipeline, and whether it gets a NATS server
 * - `isWrapped`: our batches call the single handlers, instead of handling the whole array at once
 * - `needsKafka`: it gets a Kafka topic, as `rig.topic`
 *
 * A paired cell has `turns` instead of `run`. Its variants keep their processes and databases. After `warmUp(rig)`, they take
 * each `turn(rig)` once per round, for about `seconds`. Then the optional `check(rig)` throws if the rows are wrong.
 */
export const cells = Object.entries({
  ...pipelineCells,
  ...kafkaCells,
  ...defaultCells,
  ...mysqlCells,
  ...enqueueingCells,
  ...tunedCells,
  ...featureCells,
  ...limitCells,
  ...workflowCells,
  ...workloadCells,
  ...deploymentCells,
}).map(([name, cell]) => ({ name, ...cell }));

export function cellNamed(name) {
  const cell = cells.find(each => each.name === name);
  if (cell === undefined) throw new Error(`Unknown cell ${name}. Use ${cells.map(each => each.name).join(', ')}.`);

  return cell;
}
