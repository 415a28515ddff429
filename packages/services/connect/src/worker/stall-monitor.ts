// Finds the connectors that have work and make no progress, on any worker, for the health report.
//
//     stalled or failed for STALL_GRACE_MS ──> a source: reported, unless it has failed
//                                         └──> a sink: reported if records wait, with their retention
//
// A sink's backlog is read from the cluster, because its task can have failed or can run elsewhere.
//
// Invariants:
// - A connector that makes progress causes no request.
// - A backlog that cannot be measured counts as work, so a second failure does not hide the first.

import type { Kafka, TopicPartition } from '@moldau/client';
import { partitionKey } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { RawConfig } from '../config/parse-config.ts';
import type { PlannedSink, PlannedSource } from '../plan/connector-plan.ts';
import { findDeletedCopyDelay } from '../runtime/cluster-recovery.ts';
import { compileTopicsRegex } from '../sink/sink-config.ts';
import type { StoredConnector, StoredConnectors } from './config-store.ts';
import type { StoredState } from './status-store.ts';

/** A restart of the destination is no problem. */
export const STALL_GRACE_MS = 60_000;
const MEASURE_INTERVAL_MS = 60_000;
const READ_TIMEOUT_MS = 10_000;
/** The limit of a Date. A retention of Java's Long.MAX_VALUE ends later. */
const MAX_DATE_MS = 8.64e15;

export interface StalledConnector {
  readonly name: string;
  /**
   * When `retention.ms` can delete the first waiting record, in ms since the Unix epoch. Undefined for a
   * source, for topics without such a limit, and if it is unknown.
   */
  readonly expiresAtMs?: number | undefined;
}

interface MonitoredWorker {
  readonly options: { readonly kafka: Kafka };
  readonly clock: Clock;
  readonly connectors: StoredConnectors;
  readonly failedConnectors: readonly string[];
  taskState(connector: string, task: number): StoredState | undefined;
  sinkGroup(connector: StoredConnector): string;
  plan(name: string, config: RawConfig): Promise<PlannedSink | PlannedSource>;
}

interface Stall {
  /** The monotonic time of the next measurement. Infinity while one is running. */
  dueAtMs: number;
  /** Undefined during the grace period, and while the connector has no work. */
  report?: StalledConnector | undefined;
}

interface Position extends TopicPartition {
  readonly offset: number;
}

export class StallMonitor {
  readonly #worker: MonitoredWorker;
  readonly #stalls = new Map<string, Stall>();
  readonly #closed = new AbortController();

  constructor(worker: MonitoredWorker) {
    this.#worker = worker;
  }

  get stalled(): readonly StalledConnector[] {
    return [...this.#stalls.values()].flatMap(({ report }) => report ?? []);
  }

  /** Call it about once per second. */
  check(): void {
    const { connectors, clock } = this.#worker;
    const stuck = connectors.all.filter((connector) => this.#isStuck(connector));
    const names = new Set(stuck.map(({ name }) => name));
    for (const name of this.#stalls.keys()) if (!names.has(name)) this.#stalls.delete(name);
    for (const connector of stuck) {
      const stall = this.#stalls.get(connector.name) ?? { dueAtMs: clock.monotonic() + STALL_GRACE_MS };
      this.#stalls.set(connector.name, stall);
      if (clock.monotonic() >= stall.dueAtMs) void this.#refresh(connector, stall);
    }
  }

  close(): void {
    this.#closed.abort();
  }

  #isStuck({ name, slots, targetState }: StoredConnector): boolean {
    if (targetState !== 'STARTED') return false;
    return slots.some((_, task) => {
      const { state, condition } = this.#worker.taskState(name, task) ?? {};
      return state === 'FAILED' || condition === 'stalled';
    });
  }

  async #refresh(connector: StoredConnector, stall: Stall): Promise<void> {
    stall.dueAtMs = Infinity;
    stall.report = await this.#measure(connector).catch(() => stall.report ?? { name: connector.name });
    stall.dueAtMs = this.#worker.clock.monotonic() + MEASURE_INTERVAL_MS;
  }

  async #measure(connector: StoredConnector): Promise<StalledConnector | undefined> {
    const { name, config } = connector;
    const { kafka } = this.#worker.options;
    const { signal } = this.#closed;
    const planned = await this.#worker.plan(name, config);
    // The report already names a failed source, and there is nothing to add.
    if (planned.kind === 'source') return this.#worker.failedConnectors.includes(name) ? undefined : { name };
    const { topics, 'topics.regex': regex } = planned.common;
    const pattern = regex === undefined ? undefined : compileTopicsRegex(regex);
    const existing = (await kafka.admin.topics.list({ signal })).map((topic) => topic.name);
    const subscribed = existing.filter((topic) => pattern?.test(topic) ?? topics!.includes(topic));
    const backlog = await findBacklog(kafka, this.#worker.sinkGroup(connector), subscribed, signal);
    if (backlog.length === 0) return undefined;
    const expiresAtMs = await findExpiry(kafka, backlog, signal);
    return { name, expiresAtMs: expiresAtMs <= MAX_DATE_MS ? expiresAtMs : undefined };
  }
}

/** Returns the first waiting offset of each partition that has one. */
async function findBacklog(
  { admin }: Kafka,
  group: string,
  topics: readonly string[],
  signal: AbortSignal,
): Promise<Position[]> {
  const { values } = await admin.topics.describe([...topics], { signal });
  const online = values.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partition, leader }) => (leader < 0 ? [] : { topic, partition })),
  );
  const list = async (at: 'earliest' | 'latest') => {
    const specs = online.map((partition) => ({ ...partition, at }));
    return (await admin.offsets.list(specs, { signal })).orThrow();
  };
  const [starts, ends, commits] = await Promise.all([
    list('earliest'),
    list('latest'),
    admin.groups.committed(group, { signal }),
  ]);
  const committed = new Map(commits.map((commit) => [partitionKey(commit), commit.offset]));
  return online.flatMap((partition, index) => {
    const offset = Math.max(starts[index]!.offset, committed.get(partitionKey(partition)) ?? 0);
    return offset < ends[index]!.offset ? { ...partition, offset } : [];
  });
}

/**
 * Returns the earliest time at which the record at one of the positions exceeds `retention.ms`, or Infinity.
 * The broker deletes whole segments, so the record can stay longer.
 */
async function findExpiry(kafka: Kafka, backlog: readonly Position[], signal: AbortSignal): Promise<number> {
  const retentions = new Map<string, number>();
  for (const topic of new Set(backlog.map((position) => position.topic))) {
    const configs = await kafka.admin.configs.describe({ type: 'topic', name: topic }, { signal });
    const retentionMs = Number(configs.get('retention.ms')?.value ?? -1);
    // Moldau's default retention waits for the sink.
    const isDefault = configs.get('retention.ms')?.source === 'default';
    if (isDefault && (await findDeletedCopyDelay(kafka, signal)) !== undefined) continue;
    if (retentionMs >= 0 && configs.get('cleanup.policy')?.value?.includes('delete') === true)
      retentions.set(topic, retentionMs);
  }
  const assign = backlog.filter(({ topic }) => retentions.has(topic));
  if (assign.length === 0) return Infinity;
  await using consumer = kafka.consumer({ assign, from: 'earliest' });
  // A partition in which only transaction markers wait never delivers a record.
  const timeout = new AbortController();
  const timer = kafka.cluster.clock.setTimer(READ_TIMEOUT_MS, () => timeout.abort());
  const reading = AbortSignal.any([signal, timeout.signal]);
  let expiresAtMs = Infinity;
  for (let unread = assign.length; unread > 0;) {
    const batch = await consumer.source.poll(1, reading).catch(() => undefined);
    if (batch === undefined) break;
    const { partition, records, nextOffset } = batch;
    const [first] = records;
    if (first !== undefined) {
      expiresAtMs = Math.min(expiresAtMs, first.timestamp + retentions.get(partition.topic)!);
      consumer.pause([partition]);
      unread -= 1;
    }
    consumer.source.done(partition, nextOffset);
  }
  timer.cancel();
  return expiresAtMs;
}
