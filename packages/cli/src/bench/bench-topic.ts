// Shared code of the benchmarks: options, payloads, metrics and the topic. The topic is created if missing
// and never deleted.

import { Option, type Command } from 'commander';
import { clientCommand, type CommandContext } from '../command/client-command.ts';
import type { Kafka } from '@moldau/client/kafka.ts';
import { integerInRange } from '../values/count.ts';
import { parseSize } from '../values/size.ts';

export const DEFAULT_TOPIC = 'moldau-bench';
/**
 * Maximum total size of the distinct payloads, in bytes. They differ so that compression ratios are
 * realistic.
 */
const PAYLOAD_BYTES = 64 * 1024 * 1024;
const MAX_PAYLOADS = 64;

export interface BenchOptions {
  readonly count: number;
  readonly size: number;
  readonly partitions?: number;
}

export function benchCommand(parent: Command, name: string, count: number): Command {
  return clientCommand(parent, `${name} [topic]`)
    .option('-n, --count <n>', 'number of records', integerInRange(1), count)
    .option('-s, --size <size>', 'size of each value, in bytes', parseSize, 1000)
    .addOption(
      new Option(
        '--partitions <n>',
        `partition count if the topic must be created (default topic: ${DEFAULT_TOPIC})`,
      ).argParser(integerInRange(1)),
    );
}

export async function ensureTopic(
  context: CommandContext,
  kafka: Kafka,
  topic: string,
  partitions: number | undefined,
): Promise<void> {
  try {
    await kafka.admin.topics.create(
      { topic, ...(partitions === undefined ? {} : { partitions }) },
      context.call,
    );
    context.note(`Created topic ${topic}. Remove it with "moldau topics delete ${topic}".`);
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'TOPIC_ALREADY_EXISTS') throw error;
  }
}

/**
 * Creates values of `size` bytes. Half of each value is random letters and half is repeated text, which
 * compresses like typical data.
 */
export function createPayloads(size: number): readonly Uint8Array[] {
  const count = Math.max(1, Math.min(MAX_PAYLOADS, Math.floor(PAYLOAD_BYTES / Math.max(1, size))));
  return Array.from({ length: count }, () => {
    const value = Buffer.alloc(size, 'moldau ');
    for (let at = 0; at < size / 2; at++) value[at] = 65 + Math.floor(Math.random() * 26);
    return value;
  });
}
