import { InvalidSubmissionError } from '../basics/errors.ts';
import { keyText } from '../basics/job-key.ts';
import type { Submission } from '../job/submission.ts';

interface Node {
  readonly submission: Pick<Submission, 'scope' | 'id' | 'after'>;
  readonly children: Node[];
  /** Parents in the same call that the sort hasn't reached yet. */
  openParents: number;
}

/**
 * Checks the jobs of one `stage()` or `submit()` call for a dependency cycle, with a topological sort in linear time.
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
  for (const node of nodes.values()) {
    const { scope, after } = node.submission;
    for (const parent of after.map(id => nodes.get(keyText({ scope, id }))).filter(parent => parent !== undefined)) {
      parent.children.push(node);
      node.openParents++;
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
    throw new InvalidSubmissionError('after', `not form a cycle: "${blocked.submission.id}" would wait for itself`);
  }
}
