/**
 * The times that keep a replay apart from the live messages of its key, in ms. Let `Q` be the start of a replica's last
 * poll that found no announcement. Any announcement is then later than `Q`, so no replay starts before `Q + noticeMs`.
 *
 *     pollMs < trustMs < commitByMs < noticeMs < lingerMs        2 × pollMs < freshMs
 */
export const replayTiming = Object.freeze({
  /** The interval of the polls for announcements, of their renewals, and of the scans for replays. */
  pollMs: 5000,
  /** Until `Q + trustMs`, a live try begins without a lock. The next poll has the difference to `pollMs` to answer. */
  trustMs: 7500,
  /** Until `Q + commitByMs`, such a try may commit. Its COMMIT has the difference to `noticeMs` to take effect. */
  commitByMs: 9000,
  /** The time between an announcement and its first replay. Replicas of other versions rely on it. */
  noticeMs: 10_000,
  /** How long an announcement waits for a key's retry, or its replays on another replica, which spares them a new notice. */
  lingerMs: 12_000,
  /** How long after a renewal a replay may start. The announcement lasts a lease longer, so it outlasts the replay's own. */
  freshMs: 15_000,
});
