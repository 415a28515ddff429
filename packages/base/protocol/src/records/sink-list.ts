// The records of the compacted topic `__moldau_sinks`. Connect writes them. The broker reads them to make
// retention wait for sinks, and for its health report.
//
//     key                                   value (JSON, with "version": 1), or null
//     [GROUP, CONNECTOR]                    ListedSink
//     [GROUP, CONNECTOR, TOPIC, PARTITION]  SinkGap
//
// Invariant: a record that this version cannot read is ignored.

export const SINKS_TOPIC = '__moldau_sinks';

export interface SinkId {
  readonly group: string;
  readonly connector: string;
}

export interface ListedSink extends SinkId {
  /** The group of the workers that run the sink. It is empty for `startConnectors()`. */
  readonly owner: string;
  /** The sink's `topics`, or those that matched its `topics.regex` when it was listed. */
  readonly topics: readonly string[];
  /** The sink's `topics.regex`, for topics that are created while no worker runs. */
  readonly pattern?: string | undefined;
  readonly deadLetterTopic?: string | undefined;
  /** Where the sink must start in the partitions without a committed offset, by `TOPIC-PARTITION`. */
  readonly starts: Readonly<Record<string, number>>;
}

/**
 * The offsets of a partition within which a destination lacks records. `start` equals `end` once they are
 * accepted or handled.
 */
export interface SinkGap extends SinkId {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly start: number;
  readonly end: number;
  /** Set for dead letters that still exist: when the first of them was found, in ms since the Unix epoch. */
  readonly waitsSinceMs?: number | undefined;
}

export type SinkListRecord = { readonly key: string; readonly value: string | null };

type GapId = Pick<SinkGap, 'group' | 'connector' | 'topic' | 'partition'>;

const VERSION = 1;

/** The current state of the topic. */
export class SinkList {
  readonly #sinks = new Map<string, ListedSink>();
  readonly #gaps = new Map<string, SinkGap>();

  get sinks(): ListedSink[] {
    return [...this.#sinks.values()];
  }

  /** Includes the accepted ones. */
  get gaps(): SinkGap[] {
    return [...this.#gaps.values()];
  }

  findSink(id: SinkId): ListedSink | undefined {
    return this.#sinks.get(toKey(id));
  }

  /** Returns the lowest offset that a sink without a commit must deliver, for each partition of the topic. */
  findStarts(topic: string): Map<number, number> {
    const found = new Map<number, number>();
    for (const [name, start] of this.sinks.flatMap(({ starts }) => Object.entries(starts))) {
      const partition = Number(name.slice(name.lastIndexOf('-') + 1));
      if (name === `${topic}-${partition}`)
        found.set(partition, Math.min(start, found.get(partition) ?? Infinity));
    }
    return found;
  }

  /** Ignores a gap of an earlier topic with the same name. */
  findGap(id: GapId, topicId: string): SinkGap | undefined {
    const gap = this.#gaps.get(toKey(id));
    return gap?.topicId === topicId ? gap : undefined;
  }

  apply(key: Uint8Array | null, value: Uint8Array | null): void {
    const name = Buffer.from(key ?? []).toString();
    if (value === null) return void (this.#sinks.delete(name) || this.#gaps.delete(name));
    const fields = parse(value);
    if (isGap(fields) && toKey(fields) === name) this.#gaps.set(name, fields);
    else if (isSink(fields) && toKey(fields) === name) this.#sinks.set(name, fields);
  }
}

export function toSinkListRecord(entry: ListedSink | SinkGap): SinkListRecord {
  return { key: toKey(entry), value: JSON.stringify({ version: VERSION, ...entry }) };
}

export function toSinkListTombstone(entry: ListedSink | SinkGap): SinkListRecord {
  return { key: toKey(entry), value: null };
}

function toKey(id: SinkId | GapId): string {
  return JSON.stringify([id.group, id.connector, ...('topic' in id ? [id.topic, id.partition] : [])]);
}

type Fields = Readonly<Record<string, unknown>>;

function parse(value: Uint8Array): Fields {
  try {
    const { version, ...fields } = JSON.parse(Buffer.from(value).toString()) as Fields;
    return version === VERSION ? fields : {};
  } catch {
    return {};
  }
}

const isText = (value: unknown): boolean => typeof value === 'string';

function isSink(fields: Fields): fields is Fields & ListedSink {
  const { group, connector, owner, topics, pattern = '', deadLetterTopic = '', starts } = fields;
  return (
    [group, connector, owner, pattern, deadLetterTopic].every(isText) &&
    Array.isArray(topics) &&
    topics.every(isText) &&
    starts instanceof Object &&
    Object.values(starts).every(Number.isSafeInteger)
  );
}

function isGap(fields: Fields): fields is Fields & SinkGap {
  const { group, connector, topic, topicId, partition, start, end, waitsSinceMs = 0 } = fields;
  return (
    [group, connector, topic, topicId].every(isText) &&
    [partition, start, end, waitsSinceMs].every(Number.isSafeInteger)
  );
}
