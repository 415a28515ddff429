// Returns the items in a random order. `random(n)` returns an integer in [0, n).
export function shuffled<T>(items: readonly T[], random: (bound: number) => number): T[] {
  const remaining = [...items];
  return items.flatMap(() => remaining.splice(random(remaining.length), 1));
}
