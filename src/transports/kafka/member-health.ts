import type { Intake } from '../source.ts';
import type { Assignments } from './assignments.ts';
import { watchConnections, watchLog, type AdminClient, type ConsumerClient } from './client.ts';
import { RecentWarnings } from './recent-warnings.ts';
import type { KafkaRecord } from './record.ts';
import { StallWatch, type Statistics } from './statistics.ts';
import { Topics } from './topics.ts';

interface MemberHealthParts {
  readonly client: ConsumerClient;
  readonly admin: AdminClient;
  readonly intake: Intake<KafkaRecord>;
  readonly assignments: Assignments;
  /** The subscription's topics, without its patterns. */
  readonly namedTopics: readonly string[];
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

/**
 * Finds what keeps a group member from its work, each time the client emits its statistics: a lost group, a stalled
 * partition, an unreadable topic or an unreachable inbox. librdkafka retries forever, and throws for none of these.
 * A failed commit is only logged, so each check also repeats the commits.
 */
export class MemberHealth {
  readonly #parts: MemberHealthParts;
  readonly #recentWarnings = new RecentWarnings();
  readonly #stallWatch = new StallWatch();
  #topicCheck: Promise<void> | null = null;
  #topicProblem: string | null = null;
  #stall: string | null = null;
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
    watchConnections(client, text => (this.#connectionFailure ??= text));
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
    this.#lastWarning = text;
    if (this.#recentWarnings.isNew(text, performance.now())) this.#parts.intake.warn(text);
  }

  #onStatistics(json: string): void {
    if (this.#parts.closing.aborted) return;

    const statistics = JSON.parse(json) as Statistics;
    const { state, join_state } = statistics.cgrp;
    const isInGroup = state === 'up' && join_state === 'steady';
    this.#checkGroup(isInGroup);
    if (isInGroup) {
      this.#checkPartitions(statistics);
      this.#checkInbox();
    }
    if (state === 'up') {
      // The next statistics repeat a check that fails.
      const onEnd = () => void (this.#topicCheck = null);
      this.#topicCheck ??= this.#checkTopics().then(onEnd, onEnd);
    }
  }

  #checkGroup(isInGroup: boolean): void {
    const { intake } = this.#parts;
    if (isInGroup) {
      if (this.#groupMisses >= missesOfGroup) intake.setDisconnected(null);
      this.#groupMisses = 0;
      this.#lastWarning = '';
      this.#connectionFailure = null;
    } else if (++this.#groupMisses === missesOfGroup) {
      const cause = this.#lastWarning || this.#connectionFailure || "The consumer can't join its group.";
      intake.setDisconnected(new Error(cause));
    }
  }

  #checkPartitions(statistics: Statistics): void {
    const { assignments, intake } = this.#parts;
    // Commit unchanged offsets too, because their last commit may have failed.
    assignments.commit(assignments.all);

    const wanted = assignments.all.filter(({ isPaused }) => !isPaused);
    this.#stall = this.#stallWatch.check(statistics, wanted);
    intake.setBlocked(this.#topicProblem ?? this.#stall);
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
    const { admin, assignments, intake, namedTopics, closing, fail } = this.#parts;
    const names = [...namedTopics, ...assignments.all.map(({ topic }) => topic)];
    const topics = await Topics.describe(admin, names);
    if (closing.aborted) return;

    const problem = topics.problem(assignments.all);
    this.#topicMisses = problem === null ? 0 : this.#topicMisses + 1;
    this.#topicProblem = this.#topicMisses >= missesOfTopics ? problem : null;
    intake.setBlocked(this.#topicProblem ?? this.#stall);
    // The next assignment of its partitions starts at their beginning.
    const recreated = assignments.findRecreated(topics);
    if (recreated !== undefined) fail(new Error(`The topic "${recreated}" was deleted and created again.`));
  }
}

/** A commit that meets a rebalance is refused, which is normal in every deployment. A later one repeats it. */
function isOfRebalance(warning: string): boolean {
  return /^Offset commit .*(rebalance in progress|generation id is not valid|member epoch is stale)/i.test(warning);
}
