// A transaction coordinator test fixture. The test controls the clock, the topics, when appends become
// durable and whether partitions accept markers.
import { setImmediate } from 'node:timers/promises';
import { type Codec, ErrorCode, Reader, Writer } from '@moldau/protocol';
import {
  addOffsetsToTxnRequest,
  addOffsetsToTxnResponse,
} from '@moldau/protocol/messages/add-offsets-to-txn';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from '@moldau/protocol/messages/describe-transactions';
import { endTxnRequest, endTxnResponse } from '@moldau/protocol/messages/end-txn';
import { initProducerIdRequest, initProducerIdResponse } from '@moldau/protocol/messages/init-producer-id';
import {
  listTransactionsRequest,
  listTransactionsResponse,
} from '@moldau/protocol/messages/list-transactions';
import type {
  WriteTxnMarkersRequest,
  WriteTxnMarkersResponse,
} from '@moldau/protocol/messages/write-txn-markers';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { MemoryCoordinatorLog } from '../memory-coordinator-log.ts';
import type { MarkerDelay, MarkerLeader } from '../../../src/coordinator/transaction/marker-sender.ts';
import { newTransaction } from '../../../src/coordinator/transaction/transaction-metadata.ts';
import {
  TransactionCoordinator,
  type RequestVersion,
} from '../../../src/coordinator/transaction/transaction-coordinator.ts';
import { transactionRecord } from '../../../src/coordinator/transaction/transaction-records.ts';
import {
  DEFAULT_TRANSACTION_COORDINATOR_CONFIG,
  type TransactionCoordinatorConfig,
} from '../../../src/coordinator/transaction/transaction-coordinator-config.ts';
import type { TransactionApi, Producer, TransactionEnv } from './transaction-transcript.ts';

const PARTITION = 0;
const BROKER_ID = 1;

/** A marker as one partition receives it. */
export interface WrittenMarker {
  readonly topic: string;
  readonly partition: number;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
  readonly committed: boolean;
  readonly transactionVersion: number;
}

export class TransactionCoordinatorFixture {
  readonly clock = new SimulatedClock();
  readonly errors: unknown[] = [];
  readonly delays: MarkerDelay[] = [];
  config: TransactionCoordinatorConfig;
  transactionVersion = 2;
  /** If true, appends made through the scenario environment are flushed automatically. */
  autoFlush = true;
  /** Partition counts by topic. */
  readonly topics = new Map([
    ['orders', 3],
    ['payments', 3],
    ['__consumer_offsets', 50],
  ]);
  /** Returns a partition's leader, or -1 for none. Default: this broker. */
  findLeader: (topic: string, partition: number) => number = () => BROKER_ID;
  /** Handles a marker. Succeeds by default. A rejection simulates a lost response. */
  writeMarker: (marker: WrittenMarker, brokerId: number) => ErrorCode | Promise<ErrorCode> = () =>
    ErrorCode.NONE;
  /** Markers that were written, in order. */
  readonly written: WrittenMarker[] = [];
  /** The WriteTxnMarkers requests in order, each with its broker and producer IDs. */
  readonly markerRequests: { readonly brokerId: number; readonly producerIds: readonly number[] }[] = [];
  /** The state of the fake producer ID allocator. */
  nextProducerId = 1_000;
  reservedProducerIds = 1_000_000;
  /** Thrown by the allocator's `reserve` when set. */
  reserveError: Error | undefined;
  log = new MemoryCoordinatorLog();
  coordinator: TransactionCoordinator;
  #epoch = 0;

  private constructor(config: Partial<TransactionCoordinatorConfig>) {
    // Disable the completion wait, so that tests see CONCURRENT_TRANSACTIONS immediately.
    this.config = {
      ...DEFAULT_TRANSACTION_COORDINATOR_CONFIG,
      clientCompletionWaitMs: 0,
      brokerCompletionWaitMs: 0,
      ...config,
    };
    this.coordinator = this.#create();
  }

  static async start(
    config: Partial<TransactionCoordinatorConfig> = {},
  ): Promise<TransactionCoordinatorFixture> {
    const fixture = new TransactionCoordinatorFixture(config);
    await fixture.becomeLeader();
    return fixture;
  }

  /** Simulates a crash and restart. Only durable records survive. */
  async restart(): Promise<void> {
    this.coordinator.close();
    this.log = this.log.restarted();
    this.coordinator = this.#create();
    await this.becomeLeader();
  }

  /** Elects this broker with the next leader epoch. */
  becomeLeader(): Promise<void> {
    return this.coordinator.onElection(PARTITION, ++this.#epoch, this.log);
  }

  /** Lets pending promises settle. */
  async tick(): Promise<void> {
    await setImmediate();
    await setImmediate();
  }

  /** Flushes the log until no append is pending. */
  async flushAll(): Promise<void> {
    do {
      this.log.flush();
      await this.tick();
    } while (this.log.pending > 0);
  }

  /** Advances the clock and flushes the records that timers append. */
  async advance(ms: number): Promise<void> {
    this.clock.advance(ms);
    await this.flushAll();
  }

  /** The environment for scenarios. Requests and responses are encoded as on the wire. */
  scenarioEnv(): TransactionEnv {
    return {
      coordinator: withWireEncoding(() => this.coordinator),
      waitUntilIdle: () => (this.autoFlush ? this.flushAll() : this.tick()),
      advance: async (ms) => {
        for (let remaining = ms; remaining > 0; remaining -= 100)
          await this.advance(Math.min(100, remaining));
      },
      bumpEpochTo: (transactionalId, producer, epoch) => this.#bumpEpochTo(transactionalId, producer, epoch),
      timeScale: 1,
    };
  }

  /** Writes only the record that thousands of InitProducerId requests would end with. */
  async #bumpEpochTo(transactionalId: string, { id }: Producer, producerEpoch: number): Promise<void> {
    const now = this.clock.now();
    const bumped = {
      ...newTransaction(transactionalId, id, 30_000, now),
      previousProducerId: id,
      producerEpoch,
    };
    this.log.append([transactionRecord(bumped, this.transactionVersion)], now, () => {});
    await this.flushAll();
    await this.restart();
  }

  #create(): TransactionCoordinator {
    return new TransactionCoordinator({
      clock: this.clock,
      random: new SeededRandom(7),
      config: this.config,
      partitions: () => 1,
      transactionVersion: () => this.transactionVersion,
      catalog: {
        hasPartition: (topic, partition) => partition < (this.topics.get(topic) ?? 0),
        groupPartition: () => ({ name: '__consumer_offsets', partitions: [7] }),
      },
      producerIds: {
        tryAllocate: () => (this.reservedProducerIds-- > 0 ? this.nextProducerId++ : undefined),
        reserve: async () => {
          if (this.reserveError !== undefined) throw this.reserveError;
          this.reservedProducerIds = 10;
        },
      },
      findLeader: (topic, partition): MarkerLeader => {
        if (partition >= (this.topics.get(topic) ?? 0)) return { kind: 'gone' };
        const brokerId = this.findLeader(topic, partition);
        return brokerId === -1 ? { kind: 'none' } : { kind: 'leader', brokerId };
      },
      writeTxnMarkers: (brokerId, request) => this.#writeMarkers(brokerId, request),
      onMarkerDelay: (delay) => this.delays.push(delay),
      onError: (error) => this.errors.push(error),
    });
  }

  async #writeMarkers(brokerId: number, request: WriteTxnMarkersRequest): Promise<WriteTxnMarkersResponse> {
    this.markerRequests.push({ brokerId, producerIds: request.markers.map(({ producerId }) => producerId) });
    const markers = request.markers.map(async (marker) => ({
      producerId: marker.producerId,
      topics: await Promise.all(
        marker.topics.map(async ({ name, partitionIndexes }) => ({
          name,
          partitions: await Promise.all(
            partitionIndexes.map(async (partitionIndex) => {
              const written: WrittenMarker = {
                topic: name,
                partition: partitionIndex,
                producerId: marker.producerId,
                producerEpoch: marker.producerEpoch,
                coordinatorEpoch: marker.coordinatorEpoch,
                committed: marker.transactionResult,
                transactionVersion: marker.transactionVersion,
              };
              const errorCode = await this.writeMarker(written, brokerId);
              if (errorCode === ErrorCode.NONE) this.written.push(written);
              return { partitionIndex, errorCode };
            }),
          ),
        })),
      ),
    }));
    return { markers: await Promise.all(markers) };
  }
}

/** Passes requests and responses through their codecs, which drops the fields that the API version lacks. */
function withWireEncoding(coordinator: () => TransactionCoordinator): TransactionApi {
  const wrap =
    <Request, Response>(
      request: Codec<Request>,
      response: Codec<Response>,
      handle: (message: Request, version: RequestVersion) => Promise<Response>,
    ) =>
    async (message: Request, version: RequestVersion): Promise<Response> =>
      roundTrip(response, await handle(roundTrip(request, message, version), version), version);
  return {
    initProducerId: wrap(initProducerIdRequest, initProducerIdResponse, (message, version) =>
      coordinator().initProducerId(message, version),
    ),
    addPartitionsToTxn: wrap(addPartitionsToTxnRequest, addPartitionsToTxnResponse, (message, version) =>
      coordinator().addPartitionsToTxn(message, version),
    ),
    addOffsetsToTxn: wrap(addOffsetsToTxnRequest, addOffsetsToTxnResponse, (message, version) =>
      coordinator().addOffsetsToTxn(message, version),
    ),
    endTxn: wrap(endTxnRequest, endTxnResponse, (message, version) => coordinator().endTxn(message, version)),
    describeTransactions: wrap(describeTransactionsRequest, describeTransactionsResponse, (message) =>
      coordinator().describeTransactions(message),
    ),
    listTransactions: wrap(listTransactionsRequest, listTransactionsResponse, (message) =>
      coordinator().listTransactions(message),
    ),
  };
}

function roundTrip<Message>(
  codec: Codec<Message>,
  message: Message,
  { apiVersion }: RequestVersion,
): Message {
  const writer = new Writer();
  codec.encode(writer, message, apiVersion);
  return codec.decode(new Reader(writer.toBytes()), apiVersion);
}
