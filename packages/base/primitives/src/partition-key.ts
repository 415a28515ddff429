// The key of a topic partition in maps and sets.

/** Returns a key such as `orders:3`. A topic name cannot contain a colon. */
export function partitionKey({
  topic,
  partition,
}: {
  readonly topic: string;
  readonly partition: number;
}): string {
  return `${topic}:${partition}`;
}
