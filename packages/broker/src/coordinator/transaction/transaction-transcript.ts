// Sends transaction requests and records them, with their responses, as a readable transcript:
//
//   a inits                                  a request
//     NONE P1/0                              its response: the scenario's first producer ID, epoch 0
//   3000 ms                                  elapsed time
//
// Producers are addressed by short names, which the transcript maps to IDs and epochs. The coordinator is
// either the one under test or Apache Kafka over TCP. Both must produce the same transcript.
import { newAddOffsetsToTxnRequest } from '@moldau/protocol/generated/add-offsets-to-txn.ts';
import { newAddPartitionsToTxnRequest } from '@moldau/protocol/generated/add-partitions-to-txn.ts';
import { newDescribeTransactionsRequest } from '@moldau/protocol/generated/describe-transactions.ts';
import { newEndTxnRequest } from '@moldau/protocol/generated/end-txn.ts';
import { errorName } from '@moldau/protocol/generated/errors.ts';
import { newInitProducerIdRequest } from '@moldau/protocol/generated/init-producer-id.ts';
import { newListTransactionsRequest } from '@moldau/protocol/generated/list-transactions.ts';
import type { RequestVersion, TransactionCoordinator } from './transaction-coordinator.ts';

type Requests = Pick<
  TransactionCoordinator,
  'initProducerId' | 'addPartitionsToTxn' | 'addOffsetsToTxn' | 'endTxn'
>;
type Admin = Pick<TransactionCoordinator, 'describeTransactions' | 'listTransactions'>;

/** The transaction APIs, served by Moldau or by Apache Kafka. */
export type AnyTransactionCoordinator = Requests & {
  [Name in keyof Admin]: (
    request: Parameters<Admin[Name]>[0],
    version: RequestVersion,
  ) => ReturnType<Admin[Name]>;
};

/** The environment in which a scenario runs. */
export interface TransactionStage {
  readonly coordinator: AnyTransactionCoordinator;
  /** Waits for all work that does not depend on the clock, including markers. */
  quiet(): Promise<void>;
  pass(ms: number): Promise<void>;
  /**
   * Advances the producer's epoch to `epoch`, by repeated InitProducerId requests or an equivalent shortcut.
   */
  raise(transactionalId: string, producer: Producer, epoch: number): Promise<void>;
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
  readonly #stage: TransactionStage;
  readonly #lines: string[] = [];
  readonly #producers = new Map<string, Producer>();
  /** Producer ids in the order in which they appear. */
  readonly #ids: number[] = [];

  constructor(stage: TransactionStage, transactionalId = 'x') {
    this.#stage = stage;
    this.transactionalId = transactionalId;
  }

  /** Returns the transcript since the last call. */
  read(): string {
    return this.#lines.splice(0).join('\n');
  }

  producer(name: string): Producer {
    return this.#producers.get(name) ?? { id: -1, epoch: -1 };
  }

  async pass(ms: number): Promise<void> {
    this.#lines.push(`${ms} ms`);
    await this.#stage.pass(ms * this.#stage.timeScale);
  }

  /** Copies a producer's current ID and epoch to another name. */
  copy(name: string, as: string): void {
    this.#producers.set(as, this.producer(name));
  }

  async init(name: string, options: InitOptions = {}): Promise<void> {
    const { version = 5, timeout = 30_000, expected } = options;
    const own = expected === 'own' ? this.producer(name) : expected;
    const request = newInitProducerIdRequest({
      transactionalId: options.transactionalId === undefined ? this.transactionalId : options.transactionalId,
      transactionTimeoutMs: timeout > 0 && timeout < 10_000 ? timeout * this.#stage.timeScale : timeout,
      ...(version >= 3 ? { producerId: own?.id ?? -1, producerEpoch: own?.epoch ?? -1 } : {}),
      ...(version >= 6
        ? { enable2Pc: options.twoPhase ?? false, keepPreparedTxn: options.keepPrepared ?? false }
        : {}),
    });
    const answer = await this.#tell(
      `${name} inits${own === undefined ? '' : ' again'}${wording(options, ['expected'])}`,
      this.#stage.coordinator.initProducerId(request, { apiVersion: version }),
    );
    if (answer.errorCode === 0)
      this.#producers.set(name, { id: answer.producerId, epoch: answer.producerEpoch });
    this.#logResponse(`${errorName(answer.errorCode)} ${this.#who(answer.producerId, answer.producerEpoch)}`);
  }

  /** Advances the producer's epoch to `epoch`. */
  async raise(name: string, epoch: number): Promise<void> {
    this.#lines.push(`${name} inits until its epoch is ${epoch}`);
    const producer = this.producer(name);
    await this.#stage.raise(this.transactionalId, producer, epoch);
    this.#producers.set(name, { ...producer, epoch });
  }

  /** @param partitions in the form `topic-0` */
  async add(name: string, partitions: readonly string[], options: ProducerOptions = {}): Promise<void> {
    const version = options.version ?? 3;
    const { transactionalId, producerId, producerEpoch } = this.#fields(name, options);
    const topics = topicsOf(partitions);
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
    await this.#addOrVerify(`${name} adds ${partitions.join(' ')}${wording(options)}`, request, version);
  }

  /** Sends the verification request that a partition leader sends before it accepts a batch. */
  async verify(name: string, partitions: readonly string[], options: ProducerOptions = {}): Promise<void> {
    const request = newAddPartitionsToTxnRequest({
      transactions: [{ ...this.#fields(name, options), verifyOnly: true, topics: topicsOf(partitions) }],
    });
    const what = `${name}'s ${partitions.join(' ')} verified${wording(options)}`;
    await this.#addOrVerify(what, request, options.version ?? 5);
  }

  async addOffsets(name: string, options: ProducerOptions = {}): Promise<void> {
    const request = newAddOffsetsToTxnRequest({ ...this.#fields(name, options), groupId: 'g' });
    const answer = await this.#tell(
      `${name} adds offsets${wording(options)}`,
      this.#stage.coordinator.addOffsetsToTxn(request, { apiVersion: options.version ?? 4 }),
    );
    this.#logResponse(errorName(answer.errorCode));
  }

  commit(name: string, options: ProducerOptions = {}): Promise<void> {
    return this.#end(name, true, options);
  }

  abort(name: string, options: ProducerOptions = {}): Promise<void> {
    return this.#end(name, false, options);
  }

  async describe(transactionalId = this.transactionalId): Promise<void> {
    const answer = await this.#tell(
      'describe',
      this.#stage.coordinator.describeTransactions(
        newDescribeTransactionsRequest({ transactionalIds: [transactionalId] }),
        { apiVersion: 0 },
      ),
    );
    for (const state of answer.transactionStates) {
      const partitions = state.topics
        .flatMap(({ topic, partitions: numbers }) =>
          topic.startsWith('__') ? [topic] : numbers.map((number) => `${topic}-${number}`),
        )
        .toSorted();
      const open = state.transactionStartTimeMs > 0 ? ' begun' : ` ${state.transactionStartTimeMs}`;
      this.#logResponse(
        `${errorName(state.errorCode)} ${state.transactionState} ${this.#who(state.producerId, state.producerEpoch)} ${open} ${partitions.join(' ')}`,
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
    const answer = await this.#tell(
      `list${wording(filters)}`,
      this.#stage.coordinator.listTransactions(request, { apiVersion: 2 }),
    );
    const own = answer.transactionStates
      .filter(({ transactionalId }) => transactionalId === this.transactionalId)
      .map(({ producerId, transactionState }) => `${this.#who(producerId)} ${transactionState}`);
    const unknown = answer.unknownStateFilters.map((name) => `unknown ${name}`);
    this.#logResponse([errorName(answer.errorCode), ...own, ...unknown].join(' '));
  }

  async #end(name: string, committed: boolean, options: ProducerOptions): Promise<void> {
    const version = options.version ?? 5;
    const request = newEndTxnRequest({ ...this.#fields(name, options), committed });
    const answer = await this.#tell(
      `${name} ${committed ? 'commits' : 'aborts'}${wording(options)}`,
      this.#stage.coordinator.endTxn(request, { apiVersion: version }),
    );
    if (version >= 5 && answer.errorCode === 0)
      this.#producers.set(name, { id: answer.producerId, epoch: answer.producerEpoch });
    const next = version >= 5 ? ` ${this.#who(answer.producerId, answer.producerEpoch)}` : '';
    this.#logResponse(`${errorName(answer.errorCode)}${next}`);
  }

  async #addOrVerify(
    what: string,
    request: ReturnType<typeof newAddPartitionsToTxnRequest>,
    version: number,
  ): Promise<void> {
    const answer = await this.#tell(
      what,
      this.#stage.coordinator.addPartitionsToTxn(request, { apiVersion: version }),
    );
    const topics = [
      ...answer.resultsByTopicV3AndBelow,
      ...answer.resultsByTransaction.flatMap(({ topicResults }) => topicResults),
    ];
    const results = topics.flatMap(({ name, resultsByPartition }) =>
      resultsByPartition.map(
        ({ partitionIndex, partitionErrorCode }) =>
          `${name}-${partitionIndex} ${errorName(partitionErrorCode)}`,
      ),
    );
    const whole = answer.errorCode === 0 ? [] : [errorName(answer.errorCode)];
    this.#logResponse([...whole, ...results.toSorted()].join(', '));
  }

  #fields(name: string, options: ProducerOptions) {
    const { id, epoch } = this.producer(name);
    return {
      transactionalId: options.transactionalId ?? this.transactionalId,
      producerId: options.producerId ?? id,
      producerEpoch: epoch + (options.epoch ?? 0),
    };
  }

  #who(id: number, epoch?: number): string {
    if (id === -1) return epoch === undefined || epoch === -1 ? '-' : `-/${epoch}`;
    if (!this.#ids.includes(id)) this.#ids.push(id);
    return `P${this.#ids.indexOf(id) + 1}${epoch === undefined ? '' : `/${epoch}`}`;
  }

  #logResponse(text: string): void {
    this.#lines.push(`  ${text.trim().replaceAll(/ +/g, ' ')}`);
  }

  async #tell<Response>(what: string, response: Promise<Response>): Promise<Response> {
    this.#lines.push(what);
    const answers: unknown[] = [];
    const mark = (): void => {
      answers.push(undefined);
    };
    response.then(mark, mark);
    do await this.#stage.quiet();
    while (answers.length === 0);
    return response;
  }
}

/** Formats the non-default options. */
function wording(options: object, leaveOut: readonly string[] = []): string {
  const told = Object.entries(options)
    .filter(([key]) => !leaveOut.includes(key))
    .map(([key, value]) => `${key} ${String(value)}`);
  return told.length === 0 ? '' : ` (${told.join(', ')})`;
}

function topicsOf(partitions: readonly string[]): { name: string; partitions: number[] }[] {
  const pairs = partitions.map((partition) => {
    const dash = partition.lastIndexOf('-');
    return { name: partition.slice(0, dash), number: Number(partition.slice(dash + 1)) };
  });
  return [...Map.groupBy(pairs, ({ name }) => name)].map(([name, own]) => ({
    name,
    partitions: own.map(({ number }) => number),
  }));
}
