// Reproduces the iteration order of Java's HashMap. Java's sticky assignor uses it to break ties between
// members, so matching its result requires the same order.
//
//   bucket = (h ^ h >>> 16) mod capacity,   h = String.hashCode();   capacity starts at 16, load factor 0.75
//
// Keys within a bucket keep insertion order. Java's tree buckets (8 or more collisions) are not modelled.

/** Returns distinct `keys` in HashMap iteration order. */
export function javaHashOrder(keys: readonly string[]): string[] {
  let capacity = 16;
  while (keys.length > capacity * 0.75) capacity *= 2;
  return keys
    .map((key) => ({ key, bucket: spread(javaHash(key)) & (capacity - 1) }))
    .toSorted((a, b) => a.bucket - b.bucket)
    .map(({ key }) => key);
}

/** `String.hashCode`. */
function javaHash(text: string): number {
  let hash = 0;
  // Java hashes UTF-16 units, not code points.
  // oxlint-disable-next-line unicorn/prefer-code-point
  for (let at = 0; at < text.length; at++) hash = (Math.imul(hash, 31) + text.charCodeAt(at)) | 0;
  return hash;
}

const spread = (hash: number): number => hash ^ (hash >>> 16);
