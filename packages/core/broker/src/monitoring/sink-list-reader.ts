// Reads the topic in which Connect lists its sinks, from whichever process leads it.
//
// Invariant: a read returns every record that was durable when it began, or fails.
import { ErrorCode, errorName, uuidFromString } from '@moldau/protocol';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import { batchIsControl, batchNextOffset, batchPositions, readRecords } from '@moldau/protocol/records';
import { SinkList, SINKS_TOPIC } from '@moldau/protocol/records/sink-list';
import type { BrokerContext } from '../api/context.ts';
import type { TopicImage } from '../metadata-image/image.ts';
import { PeerError } from '../peers/peers.ts';

const FETCH = { request: fetchRequest, response: fetchResponse };
const READ_BYTES = 1024 * 1024;

interface Chunk {
  readonly bytes: Uint8Array;
  readonly endOffset: number;
}

export class SinkListReader {
  readonly #broker: BrokerContext;
  #state = { history: '', offset: 0, list: new SinkList() };

  constructor(broker: BrokerContext) {
    this.#broker = broker;
  }

  /**
   * Calls must not overlap.
   *
   * @throws PeerError, LogError, RecordError or CompressionError
   */
  async read(): Promise<SinkList> {
    const topic = this.#broker.metadata.image.topics.get(SINKS_TOPIC);
    if (topic === undefined) return new SinkList();
    // A failover of the database can shorten the log, and then changes the epoch.
    const history = `${topic.id} ${topic.partitions[0]!.leaderEpoch}`;
    if (this.#state.history !== history) this.#state = { history, offset: 0, list: new SinkList() };
    const state = this.#state;
    try {
      for (;;) {
        const { bytes, endOffset } = await this.#readChunk(topic, state.offset);
        const before = state.offset;
        for (const at of batchPositions(bytes)) {
          if (!batchIsControl(bytes, at))
            for (const { key, value } of readRecords(bytes, at)) state.list.apply(key, value);
          state.offset = batchNextOffset(bytes, at);
        }
        if (state.offset >= endOffset || state.offset === before) return state.list;
      }
    } catch (error) {
      state.history = '';
      throw error;
    }
  }

  async #readChunk({ id: topicId, partitions: [image] }: TopicImage, offset: number): Promise<Chunk> {
    const { partitions, boundBrokers, peers } = this.#broker;
    const local = boundBrokers.has(image!.leader) ? partitions.get(topicId, 0) : undefined;
    if (local !== undefined) {
      const endOffset = local.highWatermark;
      const from = Math.max(offset, local.logStartOffset);
      if (from === endOffset) return { bytes: new Uint8Array(0), endOffset };
      const slice = await local.read(from, {
        maxBytes: READ_BYTES,
        atLeastOneBatch: true,
        upToOffset: endOffset,
      });
      const bytes = Buffer.concat(slice.buffers);
      for (const buffer of slice.memory ?? []) buffer.release();
      return { bytes, endOffset };
    }
    if (boundBrokers.has(image!.leader)) throw unavailable(ErrorCode.LEADER_NOT_AVAILABLE);
    const partition = newFetchPartition({ partition: 0, fetchOffset: offset, partitionMaxBytes: READ_BYTES });
    const topics = [newFetchTopic({ topicId: uuidFromString(topicId), partitions: [partition] })];
    const response = await peers.send(image!.leader, FETCH, newFetchRequest({ topics }));
    const found = response.responses[0]?.partitions[0];
    if (found?.errorCode !== ErrorCode.NONE) throw unavailable(found?.errorCode ?? response.errorCode);
    return { bytes: Buffer.concat([found.records ?? []].flat()), endOffset: found.highWatermark };
  }
}

function unavailable(errorCode: number): PeerError {
  return new PeerError('UNREACHABLE', `cannot read ${SINKS_TOPIC}: ${errorName(errorCode)}`);
}
