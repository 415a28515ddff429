// Repeatedly kills a real broker process under load at random times. Every acknowledged record must be stored
// once and in order, and committed offsets must never decrease.
//
// Invariants:
// - The first round, the last one and every second one last until each partition has new acknowledged and
//   committed records. A slow machine therefore makes a run longer, but never empty.
// - Only an error that follows the kill is ignored.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  newOffsetFetchRequestTopics,
  offsetFetchRequest,
  offsetFetchResponse,
} from '@moldau/protocol/messages/offset-fetch';
import { type PartitionProduceResponse } from '@moldau/protocol/messages/produce';
import {
  batchNextOffset,
  batchSizeInBytes,
  buildBatch,
  checkBatch,
  concatRecords,
  readRecords,
} from '@moldau/protocol/records';
import { SeededRandom } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { WireClient } from '../../harness/wire-client.ts';
import {
  checkErrors,
  commitOffsets,
  createTopics,
  fetchPartition,
  findCoordinator,
  produceBatch,
} from '../../harness/requests.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { withViolations } from '../../harness/suite.ts';

const MAX_IN_FLIGHT = 5;

const GROUP = 'crash-test';
/** The last version that identifies topics by name. */
const OFFSET_FETCH_VERSION = 9;

const MAX_BYTES = 4 * 1024 * 1024;

const PARTITIONS = 4;
const MIN_UPTIME_MS = 150;
const MAX_UPTIME_MS = 1200;
const COMMIT_INTERVAL_MS = 5;

export interface KillResult {
  readonly acknowledged: number;
  readonly read: number;
  readonly restartMs: readonly number[];
  readonly violations: readonly string[];
}

/**
 * Kills the broker `kills` times. `seed` determines batch sizes and kill times, but the run is not fully
 * deterministic.
 */
export async function runKillRounds(
  kills: number,
  seed: number,
  print: (line: string) => void,
): Promise<KillResult> {
  const data = await mkdtemp(join(tmpdir(), 'moldau-crash-'));
  const broker = new BrokerProcess(data);
  const random = new SeededRandom(seed);
  const run = newCrashRun('crash', PARTITIONS);
  const writers = run.acknowledged.map(
    (_, partition) => new IdempotentWriter(run, partition, () => 1 + random.integer(40)),
  );
  const restartMs: number[] = [];
  try {
    for (let round = 0; round <= kills; round++) {
      const startedAt = performance.now();
      await broker.start();
      restartMs.push(performance.now() - startedAt);
      if (round === 0) await createTopic(broker.port, run);
      const last = round === kills;
      const uptimeMs = last ? MAX_UPTIME_MS : MIN_UPTIME_MS + random.integer(MAX_UPTIME_MS - MIN_UPTIME_MS);
      // The other rounds may kill the broker while its coordinator still loads.
      const needsProgress = last || round % 2 === 0;
      await runUntilKilled(broker, run, writers, { uptimeMs, needsProgress, last });
      print(`round ${round}: ${countAcknowledged(run)} acknowledged${last ? '' : ', killed'}`);
    }
    using client = await WireClient.open(broker.port);
    await checkCommitted(client, run);
    const read = await readBack(client, run);
    return { acknowledged: countAcknowledged(run), read, restartMs, violations: run.violations };
  } catch (error) {
    throw withViolations(error, run.violations);
  } finally {
    await broker.kill();
    await rm(data, { recursive: true, force: true });
  }
}

// State of one kill test: the records and offsets that were sent and acknowledged. Shared by the writer, the
// committer and the final check.
interface CrashRun {
  readonly topic: string;
  readonly partitions: number;
  /**
   * Acknowledged offsets, indexed by partition and then by record number. Records are acknowledged in order.
   */
  readonly acknowledged: number[][];
  /** Number of records sent, by partition. */
  readonly sent: number[];
  /** Highest acknowledged commit, by partition. `commitRequested` holds the highest offset requested. */
  readonly committed: number[];
  readonly commitRequested: number[];
  /** Descriptions of violated guarantees. */
  readonly violations: string[];
}

function newCrashRun(topic: string, partitions: number): CrashRun {
  const zeros = (): number[] => Array.from({ length: partitions }, () => 0);
  return {
    topic,
    partitions,
    acknowledged: Array.from({ length: partitions }, () => []),
    sent: zeros(),
    committed: zeros(),
    commitRequested: zeros(),
    violations: [],
  };
}

/**
 * Returns a record's value: its partition and number, followed by padding whose size depends on the number.
 */
function recordValue(partition: number, number: number): Buffer {
  const value = Buffer.alloc(16 + ((number * 37) % 500), number & 0xff);
  value.writeInt32BE(partition, 0);
  value.writeInt32BE(number, 4);
  return value;
}

interface Batch {
  readonly first: number;
  readonly count: number;
  readonly bytes: Uint8Array;
}

/**
 * An idempotent producer (KIP-98) for one partition, with five batches in flight. After a disconnect it
 * resends all unacknowledged batches unchanged and in order, as a client library does.
 */
class IdempotentWriter {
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
    checkErrors('InitProducerId', [response]);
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
    return (await produceBatch(client, this.#run.topic, [this.#partition], batch.bytes))[0]!;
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

/** The coordinator returns these while it loads its partition after a restart. */
const LOADING_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
]);

/**
 * Finds the coordinator, which creates `__consumer_offsets`, and checks that no acknowledged commit was lost.
 */
async function checkCommitted(client: WireClient, run: CrashRun): Promise<void> {
  await findCoordinator(client, 'group', GROUP);
  const topics = [
    newOffsetFetchRequestTopics({
      name: run.topic,
      partitionIndexes: Array.from({ length: run.partitions }, (_, i) => i),
    }),
  ];
  const request = newOffsetFetchRequest({ groups: [newOffsetFetchRequestGroup({ groupId: GROUP, topics })] });
  const loadGroup = async () => {
    const { groups } = await client.request(
      offsetFetchRequest,
      offsetFetchResponse,
      request,
      OFFSET_FETCH_VERSION,
    );
    return !LOADING_ERRORS.has(groups[0]!.errorCode) && groups[0];
  };
  const group = await waitUntil(loadGroup, {
    timeoutMs: DEFAULT_TIMEOUT_MS,
    message: () => 'the coordinator is still unavailable',
  });
  const partitions = group.topics[0]?.partitions ?? [];
  if (partitions.length !== run.partitions)
    run.violations.push(
      `OffsetFetch returned ${partitions.length} partitions and ${errorName(group.errorCode)}`,
    );
  for (const partition of partitions) {
    const index = partition.partitionIndex;
    const found = Math.max(0, partition.committedOffset);
    if (found < (run.committed[index] as number)) {
      run.violations.push(
        `the committed offset of partition ${index} decreased from ${run.committed[index]} to ${found}`,
      );
    }
    if (found > (run.commitRequested[index] as number)) {
      run.violations.push(`partition ${index} has the committed offset ${found}, which was never requested`);
    }
  }
}

/** Commits each partition's count of acknowledged records as its offset. */
async function commitOnce(client: WireClient, run: CrashRun): Promise<void> {
  const requested = run.acknowledged.map((offsets) => offsets.length);
  for (const [index, offset] of requested.entries())
    run.commitRequested[index] = Math.max(run.commitRequested[index] as number, offset);
  for (const partition of await commitOffsets(client, GROUP, run.topic, [...requested.entries()])) {
    if (partition.errorCode === ErrorCode.NONE)
      run.committed[partition.partitionIndex] = requested[partition.partitionIndex] as number;
    else if (
      partition.errorCode !== ErrorCode.COORDINATOR_LOAD_IN_PROGRESS &&
      partition.errorCode !== ErrorCode.NOT_COORDINATOR
    ) {
      run.violations.push(
        `the commit for partition ${partition.partitionIndex} was rejected: ${errorName(partition.errorCode)}`,
      );
    }
  }
}

/**
 * Reads every partition from the beginning and compares it with the acknowledgements. Each record must appear
 * once, in order, at its acknowledged offset, and no other record may appear.
 *
 * Adds any violations to `run.violations`. Returns the number of records read.
 */
async function readBack(client: WireClient, run: CrashRun): Promise<number> {
  let total = 0;
  for (let partition = 0; partition < run.partitions; partition++)
    total += await readPartition(client, run, partition);
  return total;
}

async function readPartition(client: WireClient, run: CrashRun, partition: number): Promise<number> {
  const acknowledged = run.acknowledged[partition] as number[];
  let offset = 0;
  let expected = 0;
  for (;;) {
    const response = await fetchPartition(client, run.topic, partition, offset, MAX_BYTES);
    if (response.errorCode !== ErrorCode.NONE)
      throw new Error(`partition ${partition} cannot be read: ${errorName(response.errorCode)}`);
    const bytes = concatRecords(response.records);
    if (bytes.length === 0) break;
    for (let at = 0; at < bytes.length; at += batchSizeInBytes(bytes, at)) {
      const failure = checkBatch(bytes, at, bytes.length, 'log');
      if (failure !== undefined) {
        run.violations.push(`partition ${partition}: a batch near offset ${offset} is corrupt: ${failure}`);
        return expected;
      }
      for (const record of readRecords(bytes, at)) {
        checkRecord(run, partition, record.offset, record.value, expected);
        expected += 1;
      }
      offset = batchNextOffset(bytes, at);
    }
  }
  if (expected < acknowledged.length) {
    run.violations.push(
      `partition ${partition}: ${acknowledged.length} records were acknowledged, but only ${expected} ` +
        'are stored',
    );
  }
  return expected;
}

function checkRecord(
  run: CrashRun,
  partition: number,
  offset: number,
  value: Uint8Array | null,
  expected: number,
): void {
  const expectedValue = recordValue(partition, expected);
  if (value === null || Buffer.compare(value, expectedValue) !== 0) {
    const found =
      value === null || value.length < 8 ? 'an unknown value' : `record ${Buffer.from(value).readInt32BE(4)}`;
    run.violations.push(
      `partition ${partition}: expected record ${expected} at offset ${offset}, found ${found}`,
    );
    return;
  }
  const acknowledgedOffset = run.acknowledged[partition]?.[expected];
  if (acknowledgedOffset !== undefined && acknowledgedOffset !== offset) {
    run.violations.push(
      `partition ${partition}: record ${expected} was acknowledged at offset ${acknowledgedOffset} but is stored at ${offset}`,
    );
  }
}

function countAcknowledged(run: CrashRun): number {
  return run.acknowledged.reduce((sum, offsets) => sum + offsets.length, 0);
}

async function createTopic(port: number, run: CrashRun): Promise<void> {
  using client = await WireClient.open(port);
  checkErrors('CreateTopics', await createTopics(client, [run.topic], run.partitions));
}

/**
 * Runs the load, and kills the broker after `uptimeMs`. With `needsProgress`, that time starts when the load
 * has made progress. The last round stops the load gracefully instead.
 */
async function runUntilKilled(
  broker: BrokerProcess,
  run: CrashRun,
  writers: readonly IdempotentWriter[],
  { uptimeMs, needsProgress, last }: { uptimeMs: number; needsProgress: boolean; last: boolean },
): Promise<void> {
  const before = run.acknowledged.map(({ length }) => length);
  let more = true;
  const shouldContinue = (): boolean => more;
  const withConnection = async (work: (client: WireClient) => Promise<void>): Promise<void> => {
    try {
      using client = await WireClient.open(broker.port);
      await work(client);
    } catch (error) {
      if (more || last) throw error;
    }
  };
  const endRound = async (): Promise<void> => {
    if (needsProgress)
      await waitUntil(() => run.committed.every((offset, partition) => offset > before[partition]!), {
        timeoutMs: DEFAULT_TIMEOUT_MS,
        message: () => `the committed offsets ${run.committed.join()} have not passed ${before.join()}`,
      });
    await stimulusDelay(uptimeMs);
    more = false;
    if (!last) await broker.kill();
  };
  await Promise.all([
    ...writers.map((writer) => withConnection((client) => writer.write(client, shouldContinue))),
    withConnection(async (client) => {
      await checkCommitted(client, run);
      for (; shouldContinue(); await stimulusDelay(COMMIT_INTERVAL_MS)) await commitOnce(client, run);
    }),
    endRound(),
  ]);
}
