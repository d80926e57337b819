import { promisify } from 'node:util';
import type { Intake } from '../source.ts';
import type { Assignments, TopicHistory } from './assignments.ts';
import { inBackground, requestTimeoutMs, watchFacility, watchLog } from './client.ts';
import type { AdminClient, ConsumerClient } from './client.ts';
import type { Committer } from './committer.ts';
import { isPattern, patternWarnings } from './patterns.ts';
import { RecentWarnings } from './recent-warnings.ts';
import type { KafkaRecord } from './record.ts';
import { StallWatch, type Statistics } from './statistics.ts';
import { recreatedError, Topics } from './topics.ts';

interface MemberHealthParts {
  readonly client: ConsumerClient;
  readonly admin: AdminClient;
  readonly intake: Intake<KafkaRecord>;
  readonly assignments: Assignments;
  readonly committer: Committer;
  readonly history: TopicHistory;
  /** The subscription's names and patterns. */
  readonly topics: readonly string[];
  /** Whether the group uses the protocol of KIP-848, whose patterns the broker matches. */
  readonly isConsumerProtocol: boolean;
  /** Aborted when the member begins to leave its group. */
  readonly closing: AbortSignal;
  /** Ends the membership, so that the consumer joins again. */
  readonly fail: (error: Error) => void;
}

/** How many statistics in a row must find a problem. A rebalance, a leader election or a failover ends sooner. */
const missesOfGroup = 3;
const missesOfTopics = 2;
const missesOfInbox = 5;
const silentAfterMs = 10_000;
/** Longer than the interval of the heartbeats, and shorter than two unanswered requests with the pause between them. */
const aliveMicros = 6_000_000;
/** A list of all topics can be large. */
const checkPatternsEveryMs = 300_000;

/**
 * Finds what keeps a group member from its work, each time the client emits its statistics: a lost group, a stalled
 * partition, an unreadable topic or an unreachable inbox. librdkafka retries forever, and throws for none of these.
 * A failed commit is only logged, so each check also repeats the commits.
 */
export class MemberHealth {
  readonly #parts: MemberHealthParts;
  readonly #recentWarnings = new RecentWarnings();
  readonly #stallWatch = new StallWatch();
  readonly #warnedPatterns = new Set<string>();
  #patternsCheckedAt = -Infinity;
  #statisticsAt = -Infinity;
  #isCheckQueued = false;
  #topicCheck: Promise<void> | undefined;
  #topicProblem: string | null = null;
  #stall: string | null = null;
  #groupProblem: string | null = null;
  #isDisconnected = false;
  #hasNoMatch = false;
  /** The last warning and the first failed connection since the member was last seen in its group. */
  #lastWarning = '';
  #connectionFailure: string | null = null;
  #groupMisses = 0;
  #topicMisses = 0;
  #inboxMisses = 0;

  constructor(parts: MemberHealthParts) {
    this.#parts = parts;
    const { client } = parts;
    watchLog(client, text => this.warn(text));
    watchFacility(client, 'FAIL', text => (this.#connectionFailure ??= text));
    watchFacility(client, 'FATAL', text => parts.fail(new Error(text)));
    client.on('event.stats', ({ message }: { message: string }) => this.#onStatistics(message));
  }

  /** Resolves when no check uses the admin client, which must be the case before the client disconnects. */
  async settled(): Promise<void> {
    await this.#topicCheck;
  }

  warn(warning: string): void {
    if (isOfRebalance(warning)) return;

    const text = /inconsistent group protocol/i.test(warning)
      ? `${warning}. The group has members of another client, such as KafkaJS. This consumer joins when they have left.`
      : warning;
    // A missing topic is not a connection's failure.
    if (!/unknown topic/i.test(text)) this.#lastWarning = text;
    if (this.#recentWarnings.isNew(text, performance.now())) this.#parts.intake.warn(text);
  }

  #onStatistics(json: string): void {
    if (this.#parts.closing.aborted) return;

    const statistics = JSON.parse(json) as Statistics;
    const { state, join_state } = statistics.cgrp;
    if (state === 'up' && join_state === 'steady') {
      this.#clearGroupProblems();
      this.#parts.committer.repeat((statistics.brokers.GroupCoordinator?.rxidle ?? 0) < aliveMicros);
      this.#checkPartitions(statistics);
      this.#checkInbox();
    } else if (++this.#groupMisses >= missesOfGroup) {
      this.#onOutsideGroup(statistics);
    }
    this.#statisticsAt = performance.now();
    this.#reportBlocked();
    if (state === 'up' && !this.#isCheckQueued) {
      this.#isCheckQueued = true;
      void inBackground(() => (this.#topicCheck = this.#checkAll()));
    }
  }

  /** The next statistics repeat a check that fails. */
  async #checkAll(): Promise<void> {
    const { closing } = this.#parts;
    if (!closing.aborted) await this.#checkTopics().catch(() => {});
    if (!closing.aborted) await this.#checkPatterns().catch(() => {});
    this.#isCheckQueued = false;
  }

  #clearGroupProblems(): void {
    if (this.#isDisconnected) this.#parts.intake.setDisconnected(null);
    this.#isDisconnected = false;
    this.#groupProblem = null;
    this.#groupMisses = 0;
    this.#lastWarning = '';
    this.#connectionFailure = null;
  }

  #onOutsideGroup({ cgrp: { state, join_state } }: Statistics): void {
    if (this.#isDisconnected) return;

    // A request that waits behind a rebalance can time out.
    if (state === 'up' && (this.#lastWarning === '' || /GroupCoordinator.*timed out/i.test(this.#lastWarning))) {
      // A member joins only once it knows a topic to read. It also passes these states in a rebalance.
      this.#groupProblem =
        this.#hasNoMatch && /^(init|wait-metadata)$/.test(join_state)
          ? `no topic matches ${this.#parts.topics.map(each => `"${each}"`).join(', ')}`
          : 'the group is rebalancing, and probably waits for the session of a dead member to time out';
      return;
    }

    this.#isDisconnected = true;
    this.#groupProblem = null;
    const cause = this.#lastWarning || this.#connectionFailure || "The consumer can't reach its group's coordinator.";
    this.#parts.intake.setDisconnected(new Error(cause));
  }

  #checkPartitions(statistics: Statistics): void {
    const wanted = this.#parts.assignments.all.filter(
      ({ buffer }) => !buffer.isPaused && buffer.toggledAt <= this.#statisticsAt,
    );
    this.#stall = this.#stallWatch.check(statistics, wanted);
  }

  #reportBlocked(): void {
    this.#parts.intake.setBlocked(this.#topicProblem ?? this.#groupProblem ?? this.#stall);
  }

  #checkInbox(): void {
    const { assignments, intake } = this.#parts;
    // A try that hangs reports no outage.
    if (assignments.all.some(({ load, answeredAt }) => load > 0 && performance.now() - answeredAt > silentAfterMs)) {
      void intake.checkInbox();
    }
    // Other replicas may still reach the database, so this one frees its partitions until it does too.
    this.#inboxMisses = intake.isInboxDown() ? this.#inboxMisses + 1 : 0;
    if (this.#inboxMisses >= missesOfInbox) intake.reconnect();
  }

  /** librdkafka doesn't reliably report a missing, refused or leaderless topic. For a re-created one, it even keeps its position. */
  async #checkTopics(): Promise<void> {
    const { admin, assignments, topics: subscribed, closing, fail } = this.#parts;
    const names = [...subscribed.filter(each => !isPattern(each)), ...assignments.all.map(({ topic }) => topic)];
    const topics = await Topics.describe(admin, names);
    if (closing.aborted) return;

    this.#parts.history.countPartitions(topics);
    const problem = topics.problem(assignments.all);
    this.#topicMisses = problem === null ? 0 : this.#topicMisses + 1;
    this.#topicProblem = this.#topicMisses >= missesOfTopics ? problem : null;
    this.#reportBlocked();
    const recreated = assignments.findRecreated(topics);
    if (recreated !== undefined) fail(recreatedError(recreated));
  }

  /** Neither librdkafka nor the broker names a pattern that gets no topic. */
  async #checkPatterns(): Promise<void> {
    const { client, intake, topics, isConsumerProtocol } = this.#parts;
    if (!topics.some(isPattern) || performance.now() - this.#patternsCheckedAt < checkPatternsEveryMs) return;

    const metadata = await promisify(client.getMetadata.bind(client))({ allTopics: true, timeout: requestTimeoutMs });
    this.#patternsCheckedAt = performance.now();
    const existing = metadata.topics.map(({ name }) => name);
    this.#hasNoMatch = !topics.some(each =>
      existing.some(name => (isPattern(each) ? new RegExp(each).test(name) : name === each)),
    );
    for (const warning of patternWarnings(topics, existing, isConsumerProtocol)) {
      if (!this.#warnedPatterns.has(warning)) intake.warn(warning);
      this.#warnedPatterns.add(warning);
    }
  }
}

/** A commit that meets a rebalance is refused, which is normal in every deployment. A later one repeats it. */
function isOfRebalance(warning: string): boolean {
  return /^Offset commit .*(rebalance in progress|generation id is not valid|member epoch is stale)/i.test(warning);
}
