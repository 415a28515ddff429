// An idempotent producer (KIP-98) for one partition, with five batches in flight. After a disconnect it
// resends all unacknowledged batches unchanged and in order, as a client library does.
import {
  newInitProducerIdRequest,
  initProducerIdRequest,
  initProducerIdResponse,
} from '@moldau/protocol/generated/init-producer-id.ts';
import { ErrorCode, errorName } from '@moldau/protocol/generated/errors.ts';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
  type PartitionProduceResponse,
} from '@moldau/protocol/generated/produce.ts';
import { buildBatch } from '@moldau/protocol/records/record-writer.ts';
import { recordValue, type CrashRun } from './crash-run.ts';
import type { WireClient } from './wire-client.ts';

const MAX_IN_FLIGHT = 5;
/** The last Produce version that identifies topics by name. */
const PRODUCE_VERSION = 12;

interface Batch {
  readonly first: number;
  readonly count: number;
  readonly bytes: Uint8Array;
}

export class IdempotentWriter {
  readonly #run: CrashRun;
  readonly #partition: number;
  readonly #nextSize: () => number;
  #producerId = -1;
  #unacknowledged: Batch[] = [];

  /** @param nextSize returns the record count of the next batch */
  constructor(run: CrashRun, partition: number, nextSize: () => number) {
    this.#run = run;
    this.#partition = partition;
    this.#nextSize = nextSize;
  }

  /**
   * Produces until `more` returns false and all batches are acknowledged. Rejects if the connection breaks,
   * and can then be called again with a new connection.
   */
  async write(client: WireClient, more: () => boolean): Promise<void> {
    if (this.#producerId < 0) await this.#initProducerId(client);
    const responses: { batch: Batch; response: Promise<PartitionProduceResponse> }[] = [];
    const send = (batch: Batch): void => {
      const response = this.#send(client, batch);
      // Responses are awaited in order below. Those after a failed one must not become unhandled rejections.
      response.catch(() => {});
      responses.push({ batch, response });
    };
    for (const batch of this.#unacknowledged) send(batch);
    while (responses.length > 0 || more()) {
      while (responses.length < MAX_IN_FLIGHT && more()) {
        const batch = this.#newBatch();
        this.#unacknowledged.push(batch);
        send(batch);
      }
      const first = responses.shift();
      if (first === undefined) continue;
      this.#handleResponse(first.batch, await first.response);
    }
  }

  async #initProducerId(client: WireClient): Promise<void> {
    const response = await client.request(
      initProducerIdRequest,
      initProducerIdResponse,
      newInitProducerIdRequest({ transactionalId: null }),
    );
    if (response.errorCode !== ErrorCode.NONE)
      throw new Error(`InitProducerId failed: ${errorName(response.errorCode)}`);
    this.#producerId = response.producerId;
  }

  #newBatch(): Batch {
    const first = this.#run.sent[this.#partition] as number;
    const count = this.#nextSize();
    const records = Array.from({ length: count }, (_, i) => ({
      timestamp: Date.now(),
      key: null,
      value: recordValue(this.#partition, first + i),
    }));
    const bytes = buildBatch({
      records,
      producerId: this.#producerId,
      producerEpoch: 0,
      baseSequence: first,
    });
    this.#run.sent[this.#partition] = first + count;
    return { first, count, bytes };
  }

  async #send(client: WireClient, batch: Batch): Promise<PartitionProduceResponse> {
    const data = newPartitionProduceData({ index: this.#partition, records: Uint8Array.from(batch.bytes) });
    const topicData = [newTopicProduceData({ name: this.#run.topic, partitionData: [data] })];
    const request = newProduceRequest({ acks: -1, timeoutMs: 30_000, topicData });
    const response = await client.request(produceRequest, produceResponse, request, PRODUCE_VERSION);
    const reply = response.responses[0]?.partitionResponses[0];
    if (reply === undefined) throw new Error('the Produce response contains no partition');
    return reply;
  }

  #handleResponse(batch: Batch, response: PartitionProduceResponse): void {
    if (response.errorCode !== ErrorCode.NONE) {
      const reason = `${errorName(response.errorCode)} ${response.errorMessage ?? ''}`;
      this.#run.violations.push(
        `partition ${this.#partition}: the batch starting at record ${batch.first} was rejected: ${reason}`,
      );
      throw new Error(reason);
    }
    const offsets = this.#run.acknowledged[this.#partition] as number[];
    for (let i = 0; i < batch.count; i++) offsets[batch.first + i] = response.baseOffset + i;
    this.#unacknowledged = this.#unacknowledged.filter((other) => other !== batch);
  }
}
