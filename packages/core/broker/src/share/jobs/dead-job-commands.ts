// Builds the commands that tell the leader of `Q.ids` about the jobs that have reached the delivery limit. No
// worker reports those jobs, so their ids would stay taken.
import { BatchBuilder, type RecordCursor } from '@moldau/protocol/records';
import { COMMAND_KEY_PREFIX, IDS_TOPIC_SUFFIX, readJobClaim } from '@moldau/protocol/records/job';
import type { Partition } from '../../partition/partition.ts';
import type { ArchivedRange } from '../delivery.ts';

const MAX_COMMANDS = 100;
const RETRY_TOPIC_PREFIX = '_retries.';
const ERROR = 'the job has reached the delivery limit, because its workers crashed or lost its lock';
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** One batch of commands. */
export class DeadJobCommands {
  readonly #now: number;
  readonly #source: Partition['id'];
  readonly #builder = new BatchBuilder();

  constructor(now: number, source: Partition['id']) {
    this.#now = now;
    this.#source = source;
  }

  get isFull(): boolean {
    return this.#builder.recordCount >= MAX_COMMANDS;
  }

  copy(record: RecordCursor): void {
    const text = (name: string): string | undefined => {
      const value = record.findHeader(Buffer.from(name));
      return value ? decoder.decode(value) : undefined;
    };
    // A retry has the position of the job's first record in its headers.
    const retry = (name: string): string | undefined =>
      this.#source.topic.startsWith(RETRY_TOPIC_PREFIX) ? text(`moldau.retry.${name}`) : undefined;
    const origin = {
      topic: retry('topic') ?? this.#source.topic,
      partition: Number(retry('partition') ?? this.#source.partition),
      offset: Number(retry('offset') ?? record.offset),
      timestamp: Number(retry('timestamp') ?? record.timestamp),
    };
    const claim = readJobClaim({ ...origin, headers: { text } }, Number(retry('attempts') ?? 0));
    if (claim === undefined) return;
    const command = JSON.stringify({ type: 'fail', ...claim, error: ERROR });
    this.#builder.append(this.#now, Buffer.from(COMMAND_KEY_PREFIX + claim.record), Buffer.from(command), []);
  }

  /** Skips unreadable records, whose ids are unknown. Returns the next offset to process. */
  addWithoutContent({ lastOffset }: ArchivedRange): number {
    return lastOffset + 1;
  }

  build(): Uint8Array | undefined {
    return this.#builder.recordCount === 0 ? undefined : this.#builder.build();
  }
}

/** Returns the name of the topic for the ids, if `topic` belongs to a queue with the group's name. */
export function idsTopicOf(group: string, topic: string): string | undefined {
  const topics = [group, `${group}.high`, `${group}.low`, RETRY_TOPIC_PREFIX + group];
  return topics.includes(topic) ? group + IDS_TOPIC_SUFFIX : undefined;
}
