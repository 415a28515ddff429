// `Array.fromAsync()`, which the repository's version of the TypeScript library lacks.

export async function collect<T, U>(rows: AsyncIterable<T>, map: (row: T) => U): Promise<U[]> {
  const results: U[] = [];
  for await (const row of rows) results.push(map(row));
  return results;
}
