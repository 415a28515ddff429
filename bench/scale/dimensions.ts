// The things of which a broker can have many, and how `npm run bench -- growth` creates them.
import { buildBatch } from '@moldau/protocol/records';
import {
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { forEachConcurrent } from '@moldau/primitives';
import {
  checkErrors,
  commitOffsets,
  createTopics,
  produceBatch,
  waitForCoordinator,
} from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { createNumberedTopics, range } from './populate.ts';

export interface Dimension {
  readonly title: string;
  /** Each size is four times the previous one. */
  readonly sizes: readonly number[];
  /** Creates `size` things. Connections stay open until `resources` is disposed of. */
  fill(client: WireClient, size: number, broker: { port: number; resources: DisposableStack }): Promise<void>;
  /** Returns the topic and partition for request `index` of the load. Default: one partition. */
  target?(size: number, index: number): readonly [topic: string, partition: number];
}

const VALUE = new Uint8Array(200);
const PARTITIONS_PER_TOPIC = 50;
const BATCHES_PER_REQUEST = 50_000;
/** A partition with more segments rolls only large ones. */
const SEGMENTS_PER_PARTITION = 500;
const PRODUCE_VERSION = 12;
/** A prime, so that the load visits all partitions in a scattered order. */
const STRIDE = 7919;

export const DIMENSIONS = {
  partitions: {
    title: 'Partitions, each with one record of an idempotent producer',
    sizes: [12_500, 50_000, 200_000],
    async fill(client, size) {
      // The default limit of 200,000 partitions includes those of the benchmark's other topics.
      const names = await createNumberedTopics(client, size / PARTITIONS_PER_TOPIC - 1, PARTITIONS_PER_TOPIC);
      await forEachConcurrent(names, 5, async (name) =>
        checkErrors('Produce', await produceBatch(client, name, range(PARTITIONS_PER_TOPIC), smallBatch(1))),
      );
    },
    target(size, index) {
      const partition = (index * STRIDE) % (size - PARTITIONS_PER_TOPIC);
      return [`topic-${Math.floor(partition / PARTITIONS_PER_TOPIC)}`, partition % PARTITIONS_PER_TOPIC];
    },
  },
  groups: {
    title: 'Groups, each with ten committed offsets',
    sizes: [3000, 12_000, 48_000],
    async fill(client, size) {
      checkErrors('CreateTopics', await createTopics(client, ['consumed'], 10));
      await waitForCoordinator(client, 'group', 'group-0');
      const offsets = range(10).map((partition) => [partition, 0] as const);
      await forEachConcurrent(range(size), 200, async (group) =>
        checkErrors('OffsetCommit', await commitOffsets(client, `group-${group}`, 'consumed', offsets)),
      );
    },
  },
  producers: {
    title: 'Producer ids in one partition, 50,000 per request',
    sizes: [12_500, 50_000, 200_000],
    async fill(client, size) {
      checkErrors('CreateTopics', await createTopics(client, ['produced'], 1));
      for (let from = 0; from < size; from += BATCHES_PER_REQUEST) {
        const ids = range(Math.min(BATCHES_PER_REQUEST, size - from), from + 1);
        await produceAll(
          client,
          'produced',
          ids.map((id) => ({ index: 0, records: smallBatch(id) })),
        );
      }
    },
  },
  segments: {
    title: 'Segments, 500 per partition',
    sizes: [1000, 4000, 16_000],
    async fill(client, size) {
      const partitions = range(size / SEGMENTS_PER_PARTITION);
      checkErrors(
        'CreateTopics',
        await createTopics(client, ['rolled'], partitions.length, { 'segment.ms': '1' }),
      );
      const firstMs = Date.now() - 2 * SEGMENTS_PER_PARTITION;
      for (const segment of range(SEGMENTS_PER_PARTITION))
        checkErrors(
          'Produce',
          await produceBatch(client, 'rolled', partitions, smallBatch(undefined, firstMs + 2 * segment)),
        );
    },
  },
  connections: {
    title: 'Connections, each after one request',
    sizes: [1000, 4000, 16_000],
    async fill(_client, size, { port, resources }) {
      await forEachConcurrent(range(size), 50, async () => {
        const other = resources.use(await WireClient.open(port));
        checkErrors('Produce', await produceBatch(other, 'latency', [0], smallBatch()));
      });
    },
  },
} as const satisfies Record<string, Dimension>;

/** Builds a batch with one record of 200 bytes. Clients are idempotent by default. */
export function smallBatch(producerId?: number, timestamp = Date.now()): Uint8Array {
  const producer = producerId === undefined ? {} : { producerId, producerEpoch: 0, baseSequence: 0 };
  return buildBatch({ ...producer, records: [{ timestamp, value: VALUE }] });
}

async function produceAll(
  client: WireClient,
  name: string,
  partitionData: { index: number; records: Uint8Array }[],
) {
  const topicData = [newTopicProduceData({ name, partitionData })];
  const request = newProduceRequest({ transactionalId: null, acks: -1, timeoutMs: 60_000, topicData });
  const { responses } = await client.request(produceRequest, produceResponse, request, PRODUCE_VERSION);
  checkErrors('Produce', responses[0]!.partitionResponses);
}
