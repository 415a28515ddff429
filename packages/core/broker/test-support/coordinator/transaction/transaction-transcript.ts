// Sends transaction requests and records them, with their responses, as a readable transcript:
//
//   a inits                                  a request
//     NONE P1/0                              its response: the scenario's first producer ID, epoch 0
//   3000 ms                                  elapsed time
//
// Producers are addressed by short names, which the transcript maps to IDs and epochs. The coordinator is
// either the one under test or Apache Kafka over TCP. Both must produce the same transcript.
import { newAddOffsetsToTxnRequest } from '@moldau/protocol/messages/add-offsets-to-txn';
import { newAddPartitionsToTxnRequest } from '@moldau/protocol/messages/add-partitions-to-txn';
import { newDescribeTransactionsRequest } from '@moldau/protocol/messages/describe-transactions';
import { newEndTxnRequest } from '@moldau/protocol/messages/end-txn';
import { errorName } from '@moldau/protocol';
import { newInitProducerIdRequest } from '@moldau/protocol/messages/init-producer-id';
import { newListTransactionsRequest } from '@moldau/protocol/messages/list-transactions';
import type {
  RequestVersion,
  TransactionCoordinator,
} from '../../../src/coordinator/transaction/transaction-coordinator.ts';

type Requests = Pick<
  TransactionCoordinator,
  'initProducerId' | 'addPartitionsToTxn' | 'addOffsetsToTxn' | 'endTxn'
>;
type Admin = Pick<TransactionCoordinator, 'describeTransactions' | 'listTransactions'>;

/** The transaction APIs, served by Moldau or by Apache Kafka. */
export type TransactionApi = Requests & {
  [Name in keyof Admin]: (
    request: Parameters<Admin[Name]>[0],
    version: RequestVersion,
  ) => ReturnType<Admin[Name]>;
};

/** The environment in which a scenario runs. */
export interface TransactionEnv {
  readonly coordinator: TransactionApi;
  /** Waits for all work that does not depend on the clock, including markers. */
  waitUntilIdle(): Promise<void>;
  advance(ms: number): Promise<void>;
  /**
   * Advances the producer's epoch to `epoch`, by repeated InitProducerId requests or an equivalent shortcut.
   */
  bumpEpochTo(transactionalId: string, producer: Producer, epoch: number): Promise<void>;
  /** Multiplier for all durations, so that a real broker has time to respond. */
  readonly timeScale: number;
}

/** A producer ID and epoch issued by the coordinator. */
export interface Producer {
  readonly id: number;
  readonly epoch: number;
}

export interface InitOptions {
  readonly version?: number;
  readonly timeout?: number;
  /** The ID and epoch to send for error recovery (KIP-360). 'own' uses the producer's current ones. */
  readonly expected?: 'own' | Producer;
  readonly twoPhase?: boolean;
  readonly keepPrepared?: boolean;
  /** Overrides the scenario's transactional ID. */
  readonly transactionalId?: string | null;
}

export interface ProducerOptions {
  readonly version?: number;
  /** Added to the producer's current epoch. */
  readonly epoch?: number;
  /** Overrides the producer's ID. */
  readonly producerId?: number;
  readonly transactionalId?: string;
}

export class TransactionTranscript {
  readonly transactionalId: string;
  readonly #env: TransactionEnv;
  readonly #lines: string[] = [];
  readonly #producers = new Map<string, Producer>();
  /** Producer ids in the order in which they appear. */
  readonly #ids: number[] = [];

  constructor(env: TransactionEnv, transactionalId = 'x') {
    this.#env = env;
    this.transactionalId = transactionalId;
  }

  /** Returns the transcript since the last call. */
  read(): string {
    return this.#lines.splice(0).join('\n');
  }

  producer(name: string): Producer {
    return this.#producers.get(name) ?? { id: -1, epoch: -1 };
  }

  async advance(ms: number): Promise<void> {
    this.#lines.push(`${ms} ms`);
    await this.#env.advance(ms * this.#env.timeScale);
  }

  /** Copies a producer's current ID and epoch to another name. */
  copy(name: string, alias: string): void {
    this.#producers.set(alias, this.producer(name));
  }

  async init(name: string, options: InitOptions = {}): Promise<void> {
    const { version = 5, timeout = 30_000, expected } = options;
    const current = expected === 'own' ? this.producer(name) : expected;
    const request = newInitProducerIdRequest({
      transactionalId: options.transactionalId === undefined ? this.transactionalId : options.transactionalId,
      transactionTimeoutMs: timeout > 0 && timeout < 10_000 ? timeout * this.#env.timeScale : timeout,
      ...(version >= 3 ? { producerId: current?.id ?? -1, producerEpoch: current?.epoch ?? -1 } : {}),
      ...(version >= 6
        ? { enable2Pc: options.twoPhase ?? false, keepPreparedTxn: options.keepPrepared ?? false }
        : {}),
    });
    const response = await this.#logRequest(
      `${name} inits${current === undefined ? '' : ' again'}${formatOptions(options, ['expected'])}`,
      this.#env.coordinator.initProducerId(request, { apiVersion: version }),
    );
    if (response.errorCode === 0)
      this.#producers.set(name, { id: response.producerId, epoch: response.producerEpoch });
    this.#logResponse(
      `${errorName(response.errorCode)} ${this.#formatProducer(response.producerId, response.producerEpoch)}`,
    );
  }

  /** Advances the producer's epoch to `epoch`. */
  async bumpEpochTo(name: string, epoch: number): Promise<void> {
    this.#lines.push(`${name} inits until its epoch is ${epoch}`);
    const producer = this.producer(name);
    await this.#env.bumpEpochTo(this.transactionalId, producer, epoch);
    this.#producers.set(name, { ...producer, epoch });
  }

  /** @param partitions in the form `topic-0` */
  async add(name: string, partitions: readonly string[], options: ProducerOptions = {}): Promise<void> {
    const version = options.version ?? 3;
    const { transactionalId, producerId, producerEpoch } = this.#fields(name, options);
    const topics = groupByTopic(partitions);
    const request = newAddPartitionsToTxnRequest(
      version < 4
        ? {
            v3AndBelowTransactionalId: transactionalId,
            v3AndBelowProducerId: producerId,
            v3AndBelowProducerEpoch: producerEpoch,
            v3AndBelowTopics: topics,
          }
        : { transactions: [{ transactionalId, producerId, producerEpoch, verifyOnly: false, topics }] },
    );
    await this.#addOrVerify(
      `${name} adds ${partitions.join(' ')}${formatOptions(options)}`,
      request,
      version,
    );
  }

  /** Sends the verification request that a partition leader sends before it accepts a batch. */
  async verify(name: string, partitions: readonly string[], options: ProducerOptions = {}): Promise<void> {
    const request = newAddPartitionsToTxnRequest({
      transactions: [{ ...this.#fields(name, options), verifyOnly: true, topics: groupByTopic(partitions) }],
    });
    const description = `${name}'s ${partitions.join(' ')} verified${formatOptions(options)}`;
    await this.#addOrVerify(description, request, options.version ?? 5);
  }

  async addOffsets(name: string, options: ProducerOptions = {}): Promise<void> {
    const request = newAddOffsetsToTxnRequest({ ...this.#fields(name, options), groupId: 'g' });
    const response = await this.#logRequest(
      `${name} adds offsets${formatOptions(options)}`,
      this.#env.coordinator.addOffsetsToTxn(request, { apiVersion: options.version ?? 4 }),
    );
    this.#logResponse(errorName(response.errorCode));
  }

  commit(name: string, options: ProducerOptions = {}): Promise<void> {
    return this.#end(name, true, options);
  }

  abort(name: string, options: ProducerOptions = {}): Promise<void> {
    return this.#end(name, false, options);
  }

  async describe(transactionalId = this.transactionalId): Promise<void> {
    const response = await this.#logRequest(
      'describe',
      this.#env.coordinator.describeTransactions(
        newDescribeTransactionsRequest({ transactionalIds: [transactionalId] }),
        { apiVersion: 0 },
      ),
    );
    for (const state of response.transactionStates) {
      const partitions = state.topics
        .flatMap(({ topic, partitions: numbers }) =>
          topic.startsWith('__') ? [topic] : numbers.map((number) => `${topic}-${number}`),
        )
        .toSorted();
      const open = state.transactionStartTimeMs > 0 ? ' begun' : ` ${state.transactionStartTimeMs}`;
      this.#logResponse(
        `${errorName(state.errorCode)} ${state.transactionState} ${this.#formatProducer(state.producerId, state.producerEpoch)} ${open} ${partitions.join(' ')}`,
      );
    }
  }

  /** Lists the scenario's transactional ID if it matches the filters. */
  async list(
    filters: {
      readonly states?: string[];
      readonly producers?: string[];
      readonly duration?: number;
      readonly pattern?: string | null;
    } = {},
  ): Promise<void> {
    const request = newListTransactionsRequest({
      stateFilters: filters.states ?? [],
      producerIdFilters: (filters.producers ?? []).map((name) => this.producer(name).id),
      durationFilter: filters.duration ?? -1,
      transactionalIdPattern: filters.pattern?.replaceAll('ID', this.transactionalId) ?? null,
    });
    const response = await this.#logRequest(
      `list${formatOptions(filters)}`,
      this.#env.coordinator.listTransactions(request, { apiVersion: 2 }),
    );
    const listed = response.transactionStates
      .filter(({ transactionalId }) => transactionalId === this.transactionalId)
      .map(({ producerId, transactionState }) => `${this.#formatProducer(producerId)} ${transactionState}`);
    const unknown = response.unknownStateFilters.map((name) => `unknown ${name}`);
    this.#logResponse([errorName(response.errorCode), ...listed, ...unknown].join(' '));
  }

  async #end(name: string, committed: boolean, options: ProducerOptions): Promise<void> {
    const version = options.version ?? 5;
    const request = newEndTxnRequest({ ...this.#fields(name, options), committed });
    const response = await this.#logRequest(
      `${name} ${committed ? 'commits' : 'aborts'}${formatOptions(options)}`,
      this.#env.coordinator.endTxn(request, { apiVersion: version }),
    );
    if (version >= 5 && response.errorCode === 0)
      this.#producers.set(name, { id: response.producerId, epoch: response.producerEpoch });
    const next = version >= 5 ? ` ${this.#formatProducer(response.producerId, response.producerEpoch)}` : '';
    this.#logResponse(`${errorName(response.errorCode)}${next}`);
  }

  async #addOrVerify(
    description: string,
    request: ReturnType<typeof newAddPartitionsToTxnRequest>,
    version: number,
  ): Promise<void> {
    const response = await this.#logRequest(
      description,
      this.#env.coordinator.addPartitionsToTxn(request, { apiVersion: version }),
    );
    const topics = [
      ...response.resultsByTopicV3AndBelow,
      ...response.resultsByTransaction.flatMap(({ topicResults }) => topicResults),
    ];
    const results = topics.flatMap(({ name, resultsByPartition }) =>
      resultsByPartition.map(
        ({ partitionIndex, partitionErrorCode }) =>
          `${name}-${partitionIndex} ${errorName(partitionErrorCode)}`,
      ),
    );
    const topLevelError = response.errorCode === 0 ? [] : [errorName(response.errorCode)];
    this.#logResponse([...topLevelError, ...results.toSorted()].join(', '));
  }

  #fields(name: string, options: ProducerOptions) {
    const { id, epoch } = this.producer(name);
    return {
      transactionalId: options.transactionalId ?? this.transactionalId,
      producerId: options.producerId ?? id,
      producerEpoch: epoch + (options.epoch ?? 0),
    };
  }

  #formatProducer(id: number, epoch?: number): string {
    if (id === -1) return epoch === undefined || epoch === -1 ? '-' : `-/${epoch}`;
    if (!this.#ids.includes(id)) this.#ids.push(id);
    return `P${this.#ids.indexOf(id) + 1}${epoch === undefined ? '' : `/${epoch}`}`;
  }

  #logResponse(text: string): void {
    this.#lines.push(`  ${text.trim().replaceAll(/ +/g, ' ')}`);
  }

  async #logRequest<Response>(description: string, response: Promise<Response>): Promise<Response> {
    this.#lines.push(description);
    const responses: unknown[] = [];
    const mark = (): void => {
      responses.push(undefined);
    };
    response.then(mark, mark);
    do await this.#env.waitUntilIdle();
    while (responses.length === 0);
    return response;
  }
}

/** Formats the non-default options. */
function formatOptions(options: object, omit: readonly string[] = []): string {
  const parts = Object.entries(options)
    .filter(([key]) => !omit.includes(key))
    .map(([key, value]) => `${key} ${String(value)}`);
  return parts.length === 0 ? '' : ` (${parts.join(', ')})`;
}

function groupByTopic(partitions: readonly string[]): { name: string; partitions: number[] }[] {
  const pairs = partitions.map((partition) => {
    const dash = partition.lastIndexOf('-');
    return { name: partition.slice(0, dash), number: Number(partition.slice(dash + 1)) };
  });
  return [...Map.groupBy(pairs, ({ name }) => name)].map(([name, group]) => ({
    name,
    partitions: group.map(({ number }) => number),
  }));
}
