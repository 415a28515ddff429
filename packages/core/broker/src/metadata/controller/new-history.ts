// Starts a new history after a state that is not the newest. The lost history has given leader epochs,
// producer ids and schema ids to clients, and nothing records which ones. None of them may be used again.
//
// A fixed margin is not enough, because two restores of the same point would then use the same values. Each
// counter therefore also jumps to a value that is derived from the clock, in seconds since 2020.
//
// Invariant: no value repeats if the clock is right, and if a history uses on average less per second than
// one leader epoch of a partition, one schema id and PRODUCER_IDS_PER_SECOND producer ids.
import { MAX_INT32, SCHEMA_ID_FLOOR_KEY } from '@moldau/protocol';
import { buildBatch, openBatch } from '@moldau/protocol/records';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage, TopicImage } from '../../metadata-image/image.ts';
import { MAX_SOURCE_EPOCH, raiseEpochs } from './mirrored-topics.ts';

const ORIGIN_MS = Date.UTC(2020, 0, 1);
/** Covers bursts, and a wrong clock. */
const MARGIN_SECONDS = 10_000;
const MAX_LOST_SECONDS = 2 ** 27;
const PRODUCER_IDS_PER_SECOND = 2 ** 20;
/** Above the ranges to which a mirror moves the producer ids of a new cluster (producer-ids.ts). */
const FIRST_PRODUCER_ID = 2 ** 49;
/** A year. It limits the effect of a wrong clock. */
const MAX_DOWN_SECONDS = 2 ** 25;
/** With this rate, a node stays in its range of producer ids (producer-ids.ts) for two years of downtime. */
const PRODUCER_IDS_PER_DOWN_SECOND = 64;

export class NewHistory {
  readonly #nowMs: number;
  readonly #clockSeconds: number;
  readonly #skippedSeconds: number;
  #highestSchemaId = 0;

  /** @param stateTimeMs the time of the state that the history continues */
  constructor(stateTimeMs: number, nowMs: number) {
    const lostSeconds = Math.min(Math.max(0, Math.ceil((nowMs - stateTimeMs) / 1000)), MAX_LOST_SECONDS);
    this.#nowMs = Math.floor(nowMs);
    this.#clockSeconds = Math.floor((nowMs - ORIGIN_MS) / 1000);
    this.#skippedSeconds = MARGIN_SECONDS + lostSeconds;
  }

  /** Continues the copy of a mirrored topic. A mirror's producer ids already differ from its source's. */
  static afterFailover({ mirrors, mirroredTopics }: MetadataImage, topic: string, nowMs: number): NewHistory {
    const { mirror, sinceMs } = mirroredTopics.get(topic)!;
    return new NewHistory(Math.max(sinceMs, mirrors.get(mirror)!.completeAsOfMs), nowMs);
  }

  /** Returns the changes that move the leader epochs and the next producer id. */
  planMetadataChanges(image: MetadataImage): MetadataChange[] {
    const next = Math.max(
      FIRST_PRODUCER_ID + this.#clockSeconds * PRODUCER_IDS_PER_SECOND,
      image.nextProducerId + this.#skippedSeconds * PRODUCER_IDS_PER_SECOND,
    );
    return [
      ...image.topics.values().flatMap((topic) => this.planEpochChanges(topic)),
      { kind: 'producer-ids-allocated', next },
    ];
  }

  planEpochChanges(topic: TopicImage): MetadataChange[] {
    return raiseEpochs(topic, (epoch) => this.#skip(epoch));
  }

  /**
   * Notes the schema ids in a batch of the schemas topic.
   * @throws RecordError or CompressionError
   */
  addSchemasBatch(batch: Uint8Array): void {
    for (const cursor = openBatch(batch, 0); cursor.next();)
      this.#highestSchemaId = Math.max(this.#highestSchemaId, parseSchemaId(cursor.value));
  }

  /** Returns a batch for the schemas topic, after which the registry assigns only unused ids. */
  buildSchemaIdFloor(): Uint8Array {
    const value = Buffer.from(JSON.stringify({ maxId: this.#skip(this.#highestSchemaId) }));
    return buildBatch({
      records: [{ timestamp: this.#nowMs, key: Buffer.from(SCHEMA_ID_FLOOR_KEY), value }],
    });
  }

  #skip(highest: number): number {
    return Math.min(Math.max(this.#clockSeconds, highest + this.#skippedSeconds), MAX_INT32);
  }
}

/**
 * Returns the changes for a start of the local engine. A restored snapshot has the bytes that a crash or a
 * shutdown leaves, so its original can have run for the whole apparent downtime. The counters advance with
 * that time. A later start of the same state therefore gets higher values than any earlier one has used.
 * There is no margin, which a crash loop would multiply.
 *
 * @param lastRunMs when the broker is last known to have run
 */
export function planRestart(image: MetadataImage, lastRunMs: number, nowMs: number): MetadataChange[] {
  const downSeconds = Math.floor(nowMs / 1000) - Math.floor(lastRunMs / 1000);
  const steps = 1 + Math.min(Math.max(0, downSeconds), MAX_DOWN_SECONDS);
  // The history of a mirrored topic is that of its source.
  const topics = image.topics.values().filter(({ name }) => !image.mirroredTopics.has(name));
  return [
    ...topics.flatMap((topic) => raiseEpochs(topic, (epoch) => Math.min(epoch + steps, MAX_SOURCE_EPOCH))),
    { kind: 'producer-ids-allocated', next: image.nextProducerId + steps * PRODUCER_IDS_PER_DOWN_SECOND },
  ];
}

/** Returns the id of a schema or the highest id of a context, or 0 for any other record. */
function parseSchemaId(value: Uint8Array | null): number {
  try {
    const { id, maxId } = JSON.parse(Buffer.from(value ?? []).toString()) as Record<string, unknown>;
    const found = id ?? maxId;
    // One imported id near the limit must not exhaust the ids of all other contexts.
    return Number.isInteger(found) && (found as number) < MAX_INT32 - 2 ** 28 ? (found as number) : 0;
  } catch {
    return 0;
  }
}
