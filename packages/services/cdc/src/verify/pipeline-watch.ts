// Follows a source and a sink that run in other processes, through their committed offsets.

import { toUuid } from '@moldau/change-events';
import type { Kafka } from '@moldau/client';
import { CompactedTopic, OFFSETS_TOPIC, SourceOffsetStore } from '@moldau/connect/inspect';
import { ConnectorFailure, type SourceOffsets } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import {
  type RepairRequest,
  type RequestedTable,
  toRequestPartition,
} from '../source/repair/repair-requests.ts';
import { WAITING_VERIFIER } from '../source/server/catalog-version.ts';
import type { PendingTable } from '../source/snapshot/snapshot-plan.ts';
import { StoredStates } from '../source/stored-states.ts';
import type { InspectedSource } from './inspected-source.ts';

const FIRST_POLL_MS = 20;
const MAX_POLL_MS = 250;

interface VerifyProgress {
  readonly label: string;
  /** Undefined during a wait. */
  readonly count?: { readonly done: number; readonly total: number };
}

export interface WatchOptions {
  readonly kafka: Kafka;
  readonly signal: AbortSignal;
  /** The name under which the source stores its offsets. */
  readonly connector: string;
  /** Default: connect-offsets. */
  readonly offsetsTopic?: string | undefined;
  /** How long the source or the sink may make no progress. */
  readonly waitMs: number;
  readonly onProgress: (progress: VerifyProgress) => void;
}

/** `position` changes with each progress. */
type Poll = { readonly isDone: boolean; readonly position?: unknown };

export class PipelineWatch {
  readonly states: StoredStates;
  readonly #source: InspectedSource;
  readonly #options: WatchOptions;
  readonly #topic: CompactedTopic;
  readonly #offsets: SourceOffsets;

  private constructor(
    source: InspectedSource,
    options: WatchOptions,
    topic: CompactedTopic,
    { offsets, states }: { readonly offsets: SourceOffsets; readonly states: StoredStates },
  ) {
    this.#source = source;
    this.#options = options;
    this.#topic = topic;
    this.#offsets = offsets;
    this.states = states;
  }

  /** @throws KafkaError, or ConnectorFailure if the source has no offsets */
  static async open(
    source: InspectedSource,
    options: WatchOptions,
    cleanup: AsyncDisposableStack,
  ): Promise<PipelineWatch> {
    const { kafka, signal, connector, offsetsTopic = OFFSETS_TOPIC.topic } = options;
    // Opening a missing topic would create it.
    await kafka.admin.topics.describe(offsetsTopic, { signal });
    const store = new SourceOffsetStore();
    const producer = cleanup.use(kafka.producer({ autoCreateTopics: false }));
    const topic = await CompactedTopic.open(
      kafka,
      producer,
      { ...OFFSETS_TOPIC, topic: offsetsTopic },
      (key, value) => store.apply(key, value),
    );
    cleanup.defer(() => topic.close());
    const offsets = store.forConnector(connector, (entry) => topic.write(entry));
    const states = await StoredStates.open(offsets, source.config.topicPrefix);
    if (states.position !== undefined) return new PipelineWatch(source, options, topic, { offsets, states });
    throw new ConnectorFailure(
      `The connector ${connector} has no offsets for ${source.config.topicPrefix} in ${offsetsTopic}. Start the source, or check --name, --connector and --offsets-topic.`,
    );
  }

  /** Waits until the topics have every transaction that has committed before the call. */
  async waitForStream(): Promise<void> {
    const { connection, catalog } = this.#source;
    await using cleanup = new AsyncDisposableStack();
    await connection.query(`set application_name = '${WAITING_VERIFIER}'`);
    // If the connection is lost, its next query reports that.
    cleanup.defer(async () => void (await connection.query('reset application_name').catch(() => {})));
    const lsn = await catalog.emitWatermark();
    await this.#wait('the source', () => {
      const stored = this.states.position;
      return { isDone: Number(stored?.['lsn_commit']) >= lsn, position: [stored?.['lsn'], this.#pending] };
    });
  }

  /** Waits until the source has no copy of the table left to do. */
  async waitForCopy(oid: number): Promise<void> {
    await this.#wait("the source's copy", async () => {
      // The plan can be in another partition than the offset that the caller has seen.
      await this.#topic.readToEnd();
      const pending = this.#pending;
      return { isDone: !pending.some((each) => each.oid === oid), position: pending };
    });
  }

  /** Waits until a consumer group has committed these offsets, which are given by partition. */
  async waitForSink(group: string, topic: string, ends: ReadonlyMap<number, number>): Promise<void> {
    const { kafka, signal } = this.#options;
    await this.#wait(`the sink's group ${group}`, async () => {
      const all = await kafka.admin.groups.committed(group, { signal });
      const committed = new Map(
        all.filter((each) => each.topic === topic).map(({ partition, offset }) => [partition, offset]),
      );
      const lags = Array.from(ends, ([partition, end]) => Math.max(0, end - (committed.get(partition) ?? 0)));
      return { isDone: lags.every((lag) => lag === 0), position: lags };
    });
  }

  /** Resolves when the source has planned the repair. */
  async requestRepair(tables: readonly RequestedTable[]): Promise<void> {
    const partition = toRequestPartition(this.#source.config.topicPrefix);
    const id = toUuid(this.#options.kafka.cluster.random.bytes(16));
    await this.#offsets.set(partition, { id, tables } satisfies RepairRequest);
    await this.#wait('the start of the repair', () => ({
      isDone: this.#offsets.get(partition) === undefined,
    }));
  }

  get #pending(): readonly PendingTable[] {
    return (this.states.get('snapshots')?.['pending'] ?? []) as PendingTable[];
  }

  async #wait(subject: string, poll: () => Poll | Promise<Poll>): Promise<void> {
    const { kafka, signal, waitMs, onProgress } = this.#options;
    const { clock } = kafka.cluster;
    let last: { readonly position: string; readonly atMs: number } | undefined;
    let pollMs = FIRST_POLL_MS;
    for (let polled = await poll(); !polled.isDone; polled = await poll()) {
      const position = JSON.stringify([polled.position]);
      if (position !== last?.position) last = { position, atMs: clock.monotonic() };
      if (clock.monotonic() - last.atMs >= waitMs)
        throw new ConnectorFailure(
          `There was no progress for ${waitMs / 1000} s while waiting for ${subject}. Check that the connector is running and has no error, or raise --wait.`,
        );
      onProgress({ label: `Waiting for ${subject}` });
      await sleep(clock, pollMs, signal);
      pollMs = Math.min(2 * pollMs, MAX_POLL_MS);
      signal.throwIfAborted();
    }
  }
}
