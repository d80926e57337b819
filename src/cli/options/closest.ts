/** The name that was probably meant, or undefined if none is similar. */
export function closest(typed: string, names: readonly string[]): string | undefined {
  const [best] = names
    .map(name => ({ name, edits: editsBetween(typed.toLowerCase(), name.toLowerCase()) }))
    .sort((a, b) => a.edits - b.edits);

  // A transposition counts as two edits.
  const maxEdits = typed.length < 5 ? 1 : Math.max(2, Math.floor(typed.length / 3));

  return best !== undefined && best.edits <= maxEdits ? best.name : undefined;
}

function editsBetween(typed: string, name: string): number {
  return name.startsWith(typed) && typed.length > 2 ? 0 : editDistance(typed, name);
}

/** The Levenshtein distance. */
function editDistance(a: string, b: string): number {
  let previous = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let row = 1; row <= a.length; row++) {
    const current = [row];
    for (let column = 1; column <= b.length; column++) {
      const replaced = previous[column - 1]! + (a[row - 1] === b[column - 1] ? 0 : 1);
      current.push(Math.min(replaced, previous[column]! + 1, current[column - 1]! + 1));
    }
    previous = current;
  }

  return previous[b.length]!;
}
