// Finds the name that a misspelled option or config most likely stands for.

/** A name is suggested only if its edit distance is at most this fraction of the input's length. */
const MAX_DISTANCE_RATIO = 0.34;

/** Longer inputs get no suggestion. All known names are much shorter. */
const MAX_NAME_LENGTH = 200;

/** Suggests the known name with the smallest edit distance to a misspelled name. */
export function closestName(input: string, known: readonly string[]): string | undefined {
  if (input.length > MAX_NAME_LENGTH) return undefined;
  let closest: string | undefined;
  let minDistance = Math.floor(input.length * MAX_DISTANCE_RATIO) + 1;
  for (const name of known) {
    const distance = editDistance(input.toLowerCase(), name.toLowerCase());
    if (distance < minDistance) [closest, minDistance] = [name, distance];
  }
  return closest;
}

/** Returns the Levenshtein distance. */
function editDistance(from: string, to: string): number {
  let previousRow = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let row = 1; row <= from.length; row++) {
    const currentRow = [row];
    for (let column = 1; column <= to.length; column++) {
      const replaced = previousRow[column - 1]! + (from[row - 1] === to[column - 1] ? 0 : 1);
      currentRow.push(Math.min(replaced, previousRow[column]! + 1, currentRow[column - 1]! + 1));
    }
    previousRow = currentRow;
  }
  return previousRow[to.length]!;
}
