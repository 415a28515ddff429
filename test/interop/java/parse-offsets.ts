/**
 * Parses the output of kafka-get-offsets, which has one `topic:partition:offset` per line. A missing offset
 * becomes -1.
 */
export function parseOffsets(text: string): Map<number, number> {
  const found = text.matchAll(/^[^:\s]+:(\d+):(-?\d*)$/gm);
  return new Map(
    Array.from(found, ([, partition, offset]) => [Number(partition), offset === '' ? -1 : Number(offset)]),
  );
}
