import { InvalidSubmissionError } from '../basics/errors.ts';
import { keyText } from '../basics/job-key.ts';
import { orderedKeyOf } from '../job/limit-key.ts';
import type { Submission } from '../job/submission.ts';

interface Node {
  readonly submission: Pick<Submission, 'scope' | 'id' | 'after' | 'limitKey'>;
  readonly children: Node[];
  /** Parents in the same call that the sort hasn't reached yet. */
  openParents: number;
}

/**
 * Checks the jobs of one `stage()` or `submit()` call for a dependency cycle, with a topological sort in linear time.
 * A job of an ordered key also waits for the previous job of that key.
 *
 * @throws InvalidSubmissionError if their dependencies form a cycle, so that none of them would ever start
 */
export function refuseCircle(submissions: ReadonlyArray<Node['submission']>): void {
  if (submissions.every(({ after }) => after.length === 0)) {
    return;
  }

  const nodes = new Map<string, Node>(
    submissions.map(submission => [keyText(submission), { submission, children: [], openParents: 0 }]),
  );
  const lastOfKey = new Map<string | undefined, Node>();
  for (const node of nodes.values()) {
    const { scope, after } = node.submission;
    const key = orderedKeyOf(node.submission);
    const parents = [...after.map(id => nodes.get(keyText({ scope, id }))), lastOfKey.get(key)];
    for (const parent of parents.filter(parent => parent !== undefined)) {
      parent.children.push(node);
      node.openParents++;
    }
    if (key !== undefined) {
      lastOfKey.set(key, node);
    }
  }

  // The loop also visits the nodes that it appends.
  const sorted = [...nodes.values()].filter(({ openParents }) => openParents === 0);
  for (const { children } of sorted) {
    for (const child of children) {
      if (--child.openParents === 0) {
        sorted.push(child);
      }
    }
  }

  const blocked = [...nodes.values()].find(({ openParents }) => openParents > 0);
  if (blocked !== undefined) {
    const advice = lastOfKey.size === 0 ? '' : '. With `limit.ordered`, list a parent before its children';
    const rule = `not form a cycle: "${blocked.submission.id}" would wait for itself${advice}`;
    throw new InvalidSubmissionError('after', rule);
  }
}
