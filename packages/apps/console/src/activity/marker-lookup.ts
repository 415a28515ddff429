// Finds out whether the last offset of a partition is a transaction marker.
//
// A consumer that commits the offset after its last record stays one offset behind a transactional producer
// forever, although it has nothing left to read. ListOffsets cannot tell a marker from a record, but a fetch
// can.
//
// Invariants:
// - An offset is fetched only if two samples in a row asked for it, so a busy partition causes no fetch.
// - One sample fetches at most MAX_FETCHES offsets. A denied fetch is not repeated.
import { type Kafka, KafkaError, type TopicPartition } from '@moldau/client';
import { PartitionCursor, StateTopic } from '@moldau/client/service';
import { partitionName } from './activity-source.ts';

const MAX_FETCHES = 20;
const FETCH_TIMEOUT_MS = 500;
/** A broker can need a moment to load the batch from object storage. */
const FETCH_WAIT_MS = 50;

type Position = TopicPartition & { readonly offset: number };

const positionKey = (position: Position): string => `${partitionName(position)}@${position.offset}`;

export class MarkerLookup {
  readonly #kafka: Kafka;
  /** Whether each offset of the last sample is a marker, or undefined if that is not known yet. */
  #known = new Map<string, boolean | undefined>();

  constructor(kafka: Kafka) {
    this.#kafka = kafka;
  }

  /** Returns a function that says whether a position is known to be a marker. */
  async next(positions: readonly Position[]): Promise<(position: Position) => boolean> {
    const previous = this.#known;
    const distinct = new Map(positions.map((position) => [positionKey(position), position]));
    const known = (this.#known = new Map(Array.from(distinct.keys(), (key) => [key, previous.get(key)])));
    const due = [...distinct].filter(([key]) => previous.has(key) && previous.get(key) === undefined);
    await Promise.all(
      due.slice(0, MAX_FETCHES).map(async ([key, position]) => known.set(key, await this.#fetch(position))),
    );
    return (position) => known.get(positionKey(position)) === true;
  }

  async #fetch(position: Position): Promise<boolean | undefined> {
    const { cluster } = this.#kafka;
    const topic = new StateTopic(cluster, position.topic, { signal: cluster.closed });
    const cursor = new PartitionCursor(position, cluster.clock, { startOffset: position.offset });
    let isMarker: boolean | undefined;
    try {
      await topic.withLeader(position.partition, cluster.clock.monotonic() + FETCH_TIMEOUT_MS, (leader) =>
        topic.fetch(leader, [cursor], FETCH_WAIT_MS, (_, [batch]) => {
          isMarker = batch && batch.kind === 'marker';
        }),
      );
      return isMarker;
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      return error.retriable ? undefined : false;
    }
  }
}
