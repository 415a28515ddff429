// An offsets file has `topic,partition,offset` lines and no header, like the output of `kafka-consumer-groups
// --export`. Topic names cannot contain commas.

import { usageFailure } from '../command/command-failure.ts';

export interface FileOffset {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
}

export function formatOffsets(offsets: readonly FileOffset[]): string {
  return offsets.map(({ topic, partition, offset }) => `${topic},${partition},${offset}\n`).join('');
}

/**
 * Parses the text of an offsets file.
 * @throws CommandFailure if a line is invalid or the file has no offsets
 */
export function parseOffsets(text: string, file: string): readonly FileOffset[] {
  const offsets: FileOffset[] = [];
  for (const [at, line] of text.split('\n').entries()) {
    const trimmed = line.trim();
    if (trimmed === '' || trimmed.startsWith('#')) continue;
    const match = /^"?([^",]+)"?,(\d+),(\d+)$/.exec(trimmed);
    const [partition, offset] = [Number(match?.[2]), Number(match?.[3])];
    if (match === null || !Number.isSafeInteger(offset) || partition > 2 ** 31) {
      throw usageFailure(`${file}, line ${at + 1}: "${trimmed}" is not topic,partition,offset.`);
    }
    offsets.push({ topic: match[1]!, partition, offset });
  }
  if (offsets.length === 0)
    throw usageFailure(`${file} has no offsets. Expected lines of the form topic,partition,offset.`);
  return offsets;
}
