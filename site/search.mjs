import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import MiniSearch from 'minisearch';
import { distFolder, siteUrl } from './locations.mjs';

/** What users of BullMQ and other queues call a page's topic. The search finds the page by these terms too. */
const keywords = {
  'admin-api': ['getJobs', 'getJobCounts', 'getters', 'obliterate', 'queue length', 'count waiting'],
  backups: ['disaster recovery', 'point in time recovery', 'pg_restore', 'staging copy'],
  'batch-processing': ['batch processing', 'batch size', 'process messages at once', 'batching', 'bulk insert'],
  batches: ['wait for all jobs', 'map reduce'],
  'bulk-calls': ['batchSize', 'getBatch', 'bulk endpoint'],
  brokers: ['AMQP', 'ack', 'nack', 'prefetch', 'competing consumers', 'single active consumer'],
  'command-line': ['CLI', 'terminal', 'shell'],
  concurrency: ['pause queue', 'setGlobalConcurrency', 'parallelism'],
  'crash-recovery': ['stalled', 'worker crash', 'lockDuration', 'stalledInterval', 'maxStalledCount'],
  'cron-jobs': [
    'repeatable jobs',
    'repeat',
    'job scheduler',
    'upsertJobScheduler',
    'recurring',
    'periodic',
    'every minute',
  ],
  dashboard: ['Bull Board', 'bullboard', 'Arena', 'Taskforce', 'UI'],
  'dead-letters': ['DLQ', 'dead letter queue', 'failed jobs', 'retryJobs'],
  deduplication: ['jobId', 'unique jobs', 'singleton', 'throttle', 'debounce'],
  'delayed-jobs': ['delay', 'promote', 'changeDelay', 'later', 'tomorrow'],
  deployment: ['Docker', 'container'],
  'domain-events': ['domain events', 'aggregate', 'AggregateRoot', 'DDD', 'CQRS'],
  encryption: ['encrypt', 'encryption', 'key rotation', 'sensitive data'],
  events: ['QueueEvents', 'OnWorkerEvent', 'listeners', 'logger', 'pino'],
  expiry: ['TTL', 'stale', 'too late'],
  'failure-jobs': ['gives up', 'exhausted'],
  fairness: ['groups', 'round robin', 'noisy neighbor', 'starvation'],
  'graceful-shutdown': ['worker.close', 'SIGTERM'],
  handlers: ['worker', 'processor'],
  idempotency: ['double charge'],
  inbox: ['idempotent consumer', 'redelivery'],
  'job-dependencies': ['flows', 'FlowProducer', 'parent', 'children', 'chain', 'after another finishes'],
  'job-logs': ['job.log', 'getJobLogs', 'keepLogs'],
  jobs: ['queue.add', 'addBulk', 'producer', 'priority', 'prioritized', 'urgent', 'defaultJobOptions'],
  messages: ['pub sub', 'EventEmitter', 'OnEvent', 'event bus'],
  monitoring: ['metrics', 'health check'],
  'multi-tenancy': ['tenant', 'multitenant', 'SaaS', 'RLS'],
  nestjs: ['BullModule', 'InjectQueue', 'WorkerHost', 'registerQueue'],
  'ordered-jobs': ['in order', 'sequential'],
  outbox: ['publish events', 'delayed message'],
  progress: ['updateProgress'],
  prometheus: ['exportPrometheusMetrics', 'KEDA', 'autoscaling', 'HPA', 'alerts', 'Grafana'],
  'rate-limiting': ['limiter', 'rate limit', 'throttle', 'per user', 'mutex'],
  results: ['returnvalue', 'waitUntilFinished', 'getChildrenValues'],
  retention: [
    'removeOnComplete',
    'removeOnFail',
    'auto-removal',
    'clean',
    'cleanup',
    'growing',
    'disk space',
    'delete old',
  ],
  retries: ['attempts', 'backoff', 'UnrecoverableError', 'moveToDelayed'],
  sagas: ['compensate', 'undo'],
  scaling: ['performance', 'throughput', 'speed up'],
  serverless: ['Lambda', 'Cloud Run'],
  signals: ['human in the loop', 'approval'],
  steps: ['resume', 'durable execution', 'orchestration'],
  subjects: ['tags', 'belong to'],
  tables: ['tables', 'migrations', 'setup', 'installation'],
  'tcp-keepalive': ['keepAlive', 'keep-alive', 'ETIMEDOUT', 'network partition'],
  testing: ['Jest', 'Vitest', 'test', 'e2e', 'stub'],
  timeouts: ['job.remove', 'abort'],
  transactions: ['atomic', 'after commit'],
  troubleshooting: ['stuck', 'twice', 'executed two times', 'never starts'],
  'worker-threads': ['sandboxed processors', 'useWorkerThreads', 'worker_threads', 'CPU intensive'],
};

/** Searches that must find their page first. They are only checked, so they lead to the section that has the words. */
const firstResults = {
  'examples/outbox-handler/': ['code tour'],
  nestjs: ['PostgreSqlEntityManager', 'test ConsumeMessage', 'overrideProvider'],
  sagas: ['which step failed'],
  'supported-versions': ['allowScripts'],
  testing: ['clear jobs between tests', 'test saga', 'test compensation', 'jest', 'vitest'],
};

/** Questions that must find their page among the first three results. They are only checked. */
const questions = {
  'batch-processing': ['one item in the batch fails'],
  'connection-pools': ['supabase', 'how many connections does it need'],
  'cron-jobs': ['run a job every 5 minutes'],
  deduplication: ['prevent duplicate jobs'],
  events: ['use pino logger'],
  jobs: ['run urgent jobs first'],
  retention: ['delete old jobs'],
  sagas: ['undo a step'],
  signals: ['wait for approval'],
  tables: ['create the tables', 'add to an existing project'],
  timeouts: ['remove a job from the queue'],
  troubleshooting: [
    'database is locked',
    'why is my job not running',
    'the job ran twice',
    'job runs twice',
    'job stuck after deploy',
  ],
};

/** VitePress sends these functions to the browser as source text. Only `extractField`, which never runs there, may use this module. */
export const miniSearch = {
  options: {
    fields: ['title', 'titles', 'text', 'keywords'],
    extractField: (section, field) => (field === 'keywords' ? keywordsOf(section) : section[field]),
    tokenize: text => text.replace(/&#?\w+;/g, ' ').match(/[\p{L}\p{N}_]+/gu) ?? [],
    processTerm: term => {
      const word = term.toLowerCase();
      const stopWords =
        'a an the to of in on for from with if i my it is are was do does can how why what when where use ' +
        'and or at by as be that this there me we should t s';
      if (stopWords.split(' ').includes(word)) return null;

      // Removes endings, so that "retrying" finds "retries". The stem stays a prefix, which the results highlight.
      return word.replace(/(?<=\w{3})(?<!s)s$/, '').replace(/(?<=\w{4})(ying|ied|ie|y|ing|ed|e)$/, '');
    },
  },
  searchOptions: {
    combineWith: 'OR',
    // A short word begins too many others, so it is a prefix only while it is being typed.
    prefix: (term, index, terms) => term.length > 3 || index === terms.length - 1,
    boostTerm: term => (term === 'job' ? 0.1 : 1),
    fuzzy: term => (term.length > 4 ? 1 : false),
    boost: { keywords: 15, title: 5, text: 2, titles: 1 },
    boostDocument: id => {
      // These pages mention every topic, and would outrank its guide.
      const folders = /\/(api|decisions|stores)\//;
      const pages = /\/(benchmarks|changelog|compare|events|migrating-from-[\w-]+|options|upgrading)\.html/;
      if (folders.test(id) || pages.test(id)) return 0.25;

      return id.includes('/reference/') ? 0.5 : 1;
    },
  },
};

/** Searches the built index as the browser does, and reports each term whose page ranks too low. */
export async function searchProblems() {
  const [file] = fs.globSync('assets/chunks/*localSearchIndex*.js', { cwd: distFolder });
  const { default: json } = await import(pathToFileURL(path.join(distFolder, file)).href);
  const index = MiniSearch.loadJSON(json, miniSearch.options);
  const pagesFor = term => index.search(term, miniSearch.searchOptions).slice(0, 5).map(pageNameOf);

  const problemsOf = (termsByPage, rank) =>
    Object.entries(termsByPage).flatMap(([page, terms]) =>
      terms
        .filter(term => !pagesFor(term).slice(0, rank).includes(page))
        .map(
          term =>
            `site/search.mjs: "${term}" should find ${page} in the top ${rank}, but finds [${pagesFor(term).join(', ')}]`,
        ),
    );

  return [...problemsOf(keywords, 5), ...problemsOf(questions, 3), ...problemsOf(firstResults, 1)];
}

/** A page's keywords belong to its first section, which has no headings above it. */
function keywordsOf(section) {
  return section.titles.length === 0 ? keywords[pageNameOf(section)]?.join(' ') : undefined;
}

function pageNameOf({ id }) {
  return id.slice(siteUrl.pathname.length).replace(/^docs\/|(\.html|#).*/g, '');
}
