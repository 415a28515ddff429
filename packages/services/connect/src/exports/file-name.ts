// The names of an export's files.
//
//     clicks+0+0000005000+0000009299.jsonl
//     topic  | first and last version
//            partition
//
// Confluent's S3 sink omits the last version.

export interface FileName {
  readonly topic: string;
  readonly delimiter: string;
  readonly partition: number;
  readonly first: bigint;
  readonly last: bigint | undefined;
}

const AFTER_TOPIC = /^(\D+)(\d+)\1(\d+)(?:\1(\d+))?/;

/** Returns a name without its extension. */
export function formatFileName(name: FileName, offsetDigits: number): string {
  const { topic, delimiter, partition, first, last } = name;
  const offsets = last === undefined ? [first] : [first, last];
  const padded = offsets.map((offset) => String(offset).padStart(offsetDigits, '0'));
  return [topic, partition, ...padded].join(delimiter);
}

/** Returns undefined unless the name starts like that of a file of the topic. */
export function parseFileName(
  name: string,
  topic: string,
): Pick<FileName, 'partition' | 'first' | 'last'> | undefined {
  const match = name.startsWith(topic) ? AFTER_TOPIC.exec(name.slice(topic.length)) : null;
  if (match === null) return undefined;
  const last = match[4] === undefined ? undefined : BigInt(match[4]);
  return { partition: Number(match[2]), first: BigInt(match[3]!), last };
}
