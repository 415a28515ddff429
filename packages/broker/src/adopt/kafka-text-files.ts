// Parsers for Kafka's checkpoint files. They return undefined unless the whole file is valid.
//
//   log-start-offset-checkpoint, recovery-point-offset-checkpoint     leader-epoch-checkpoint
//     0                      version                                    0         version
//     2                      number of entries                          1         number of entries
//     orders 0 1500          topic, partition, offset                   3 1500    epoch, start offset
//     orders 1 0
import type { EpochEntry } from '../log/leader-epochs.ts';

/** Returns the entries, each split into fields, or undefined if the file is malformed. */
function parseEntries(content: Uint8Array, fieldCount: number): string[][] | undefined {
  const [version, count, ...lines] = Buffer.from(content).toString('utf8').trimEnd().split(/\r?\n/);
  if (version !== '0' || count !== String(lines.length)) return undefined;
  const split = lines.map((line) => line.split(' '));
  return split.every((line) => line.length === fieldCount) ? split : undefined;
}

function parseNonNegativeInteger(text: string | undefined): number | undefined {
  const value = /^\d+$/.test(text ?? '') ? Number(text) : undefined;
  return Number.isSafeInteger(value) ? value : undefined;
}

/** Returns the offsets keyed by `topic-partition`. */
export function parseOffsetsFile(content: Uint8Array): Map<string, number> | undefined {
  const offsets = new Map<string, number>();
  for (const [topic, partition, text] of parseEntries(content, 3) ?? [['']]) {
    const offset = parseNonNegativeInteger(text);
    if (offset === undefined || parseNonNegativeInteger(partition) === undefined) return undefined;
    offsets.set(`${topic}-${partition}`, offset);
  }
  return offsets;
}

export function parseEpochsFile(content: Uint8Array): EpochEntry[] | undefined {
  const entries: EpochEntry[] = [];
  const lines = parseEntries(content, 2);
  if (lines === undefined) return undefined;
  for (const line of lines) {
    const epoch = parseNonNegativeInteger(line[0]);
    const startOffset = parseNonNegativeInteger(line[1]);
    const last = entries.at(-1);
    if (epoch === undefined || startOffset === undefined) return undefined;
    if (last !== undefined && (epoch <= last.epoch || startOffset < last.startOffset)) return undefined;
    entries.push({ epoch, startOffset });
  }
  return entries;
}
