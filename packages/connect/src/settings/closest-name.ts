// Suggests the known name with the smallest edit distance to a misspelled name.

/** A name is suggested only if its edit distance is at most this fraction of the input's length. */
const ALIKE = 0.34;

/** Longer inputs get no suggestion. All known names are much shorter. */
const LONGEST = 200;

export function closestName(meant: string, known: readonly string[]): string | undefined {
  if (meant.length > LONGEST) return undefined;
  let closest: string | undefined;
  let least = Math.floor(meant.length * ALIKE) + 1;
  for (const name of known) {
    const changes = changesBetween(meant.toLowerCase(), name.toLowerCase());
    if (changes < least) [closest, least] = [name, changes];
  }
  return closest;
}

/** Returns the Levenshtein distance. */
function changesBetween(from: string, to: string): number {
  let above = Array.from({ length: to.length + 1 }, (_, at) => at);
  for (let row = 1; row <= from.length; row++) {
    const line = [row];
    for (let at = 1; at <= to.length; at++) {
      const replaced = above[at - 1]! + (from[row - 1] === to[at - 1] ? 0 : 1);
      line.push(Math.min(replaced, above[at]! + 1, line[at - 1]! + 1));
    }
    above = line;
  }
  return above[to.length]!;
}
