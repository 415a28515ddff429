// Reads activity from Moldau brokers through DescribeActivity, and merges the reports of their processes.
//
// Invariant: a broker that does not respond is left out, so the console stays useful during a failover.
import type { Kafka } from '@moldau/client';
import {
  describeActivity,
  type DescribeActivityRequest,
  type DescribeActivityResponse,
} from '@moldau/client/admin';
import type { TopicInfo } from '@moldau/client/cluster';
import type {
  AuditEntry,
  BrokerProcess,
  ClientConnections,
  ClusterSample,
  GroupActivity,
  HealthProblem,
  LagSample,
  ProducerActivity,
  TopicActivity,
} from './activity-contract.ts';
import { type ActivitySource, maxKnown, sumKnown, withTotals } from './activity-source.ts';

const TIMEOUT_MS = 5000;

/** The protocol encodes an unknown value as -1. */
const known = (value: number): number | null => (value < 0 ? null : value);
const toSeconds = (ms: number): number | null => (ms < 0 ? null : ms / 1000);

export interface Processes {
  readonly processes: BrokerProcess[];
  /** The IDs of the registered brokers that did not respond. */
  readonly unreachableBrokers: number[];
}

export interface Clients {
  readonly connections: ClientConnections[];
  /** The client IDs that have produced recently, with one entry per topic. */
  readonly producers: ProducerActivity[];
}

export class MoldauActivity implements ActivitySource {
  readonly #kafka: Kafka;
  #metadata: { readonly versions: string; readonly topics: readonly TopicInfo[] } | undefined;

  constructor(kafka: Kafka) {
    this.#kafka = kafka;
  }

  /** Returns whether the brokers support DescribeActivity. */
  async isSupported(): Promise<boolean> {
    return (await this.#describe({})).reports.length > 0;
  }

  /**
   * Reloads the metadata only if it has changed, because listing 50,000 partitions delays the broker's other
   * clients. A change of the ACLs also changes the version.
   */
  async metadata(): Promise<readonly TopicInfo[]> {
    const { reports } = await this.#describe({});
    const versions = [
      this.#kafka.cluster.image.clusterId,
      ...reports.map((it) => it.metadataVersion).sort((a, b) => a - b),
    ].join();
    if (this.#metadata?.versions === versions) return this.#metadata.topics;
    const topics = await this.#kafka.cluster.allTopics({ timeout: 2 * TIMEOUT_MS });
    this.#metadata = { versions, topics };
    return topics;
  }

  async topics(): Promise<ReadonlyMap<string, TopicActivity>> {
    const topics = new Map<string, TopicActivity>();
    for (const report of (await this.#describe({ includeTopics: true })).reports)
      for (const topic of report.topics) {
        const other = topics.get(topic.name);
        const add = (field: keyof TopicActivity) => sumKnown([other?.[field] ?? null, known(topic[field])]);
        topics.set(topic.name, {
          sizeBytes: add('sizeBytes'),
          records: add('records'),
          recordsInPerSecond: add('recordsInPerSecond'),
          bytesInPerSecond: add('bytesInPerSecond'),
          bytesOutPerSecond: add('bytesOutPerSecond'),
        });
      }
    return topics;
  }

  async groups(): Promise<readonly GroupActivity[]> {
    // Two processes can report the same group while its coordinator moves.
    const groups = new Map<string, GroupActivity>();
    for (const report of (await this.#describe({ includeGroups: true })).reports)
      for (const { name, type, state, members, topics } of report.groups) {
        const lags = topics.map((topic) => ({
          name: topic.name,
          lag: known(topic.lag),
          lagSeconds: toSeconds(topic.lagMs),
          recordsPerSecond: known(topic.recordsPerSecond),
          stalledSeconds: topic.stalledMs / 1000,
          neverCommitted: topic.neverCommitted,
        }));
        groups.set(name, withTotals({ name, type, state, members, topics: lags }));
      }
    return [...groups.values()];
  }

  async groupHistory(group: string): Promise<LagSample[]> {
    const { reports } = await this.#describe({ historyOfGroup: group });
    return reports
      .flatMap(({ groupHistory }) => groupHistory)
      .map(({ timeMs, lag, lagMs }) => ({ timeMs, lag: known(lag), lagSeconds: toSeconds(lagMs) }))
      .sort((a, b) => a.timeMs - b.timeMs);
  }

  async history(): Promise<ClusterSample[]> {
    const { reports } = await this.#describe({ includeProcess: true });
    return mergeHistories(reports.map(({ process }) => process ?? { metrics: [], history: [] }));
  }

  async processes(): Promise<Processes> {
    const { reports, unreachableBrokers } = await this.#describe({ includeProcess: true });
    const processes = reports.flatMap(({ brokerIds, process }) => {
      if (process === null) return [];
      const { version, engine, startTimeMs, holdsLease, problems } = process;
      return { brokerIds, version, engine, startTimeMs, holdsLease, problems: problems as HealthProblem[] };
    });
    return { processes, unreachableBrokers };
  }

  async clients(): Promise<Clients> {
    const { reports } = await this.#describe({ includeClients: true });
    const byClientAndTopic = Map.groupBy(
      reports.flatMap(({ producers }) => producers),
      ({ clientId, topic }) => `${topic}/${clientId}`,
    );
    return {
      connections: reports.flatMap(({ clients }) => clients),
      producers: Array.from(byClientAndTopic.values(), (parts) =>
        parts.reduce((total, part) => ({
          ...total,
          recordsPerSecond: total.recordsPerSecond + part.recordsPerSecond,
          bytesPerSecond: total.bytesPerSecond + part.bytesPerSecond,
        })),
      ),
    };
  }

  async audit(): Promise<AuditEntry[]> {
    const { reports } = await this.#describe({ includeAudit: true });
    return reports.flatMap(({ audit }) => audit.toReversed()).sort((a, b) => b.timeMs - a.timeMs);
  }

  /** @throws KafkaError if no broker responds, or if a broker denies the request */
  async #describe(sections: Partial<DescribeActivityRequest>) {
    const results = [...(await describeActivity(this.#kafka.cluster, sections, { timeout: TIMEOUT_MS }))];
    const failed = results.filter(({ error }) => error !== undefined);
    const denied = failed.find(({ error }) => error?.code === 'CLUSTER_AUTHORIZATION_FAILED');
    const error = (failed.length === results.length ? failed[0] : denied)?.error;
    if (error !== undefined) throw error;
    return {
      reports: results.flatMap(({ value }) => value ?? []),
      unreachableBrokers: failed.map(({ item }) => item),
    };
  }
}

type ProcessHistory = Pick<NonNullable<DescribeActivityResponse['process']>, 'metrics' | 'history'>;

/**
 * Merges the samples of the same time. Every process rounds its sample times to the same interval. Processes
 * of different versions can report different metrics.
 */
export function mergeHistories(processes: readonly ProcessHistory[]): ClusterSample[] {
  // The newest interval would look like a drop in traffic while some process has not sampled it yet.
  const lastTimes = processes.flatMap(({ history }) => history.at(-1)?.timeMs ?? []);
  const complete = processes
    .flatMap(({ metrics, history }) => history.map((sample) => ({ ...sample, metrics })))
    .filter(({ timeMs }) => timeMs <= Math.min(...lastTimes));
  return Array.from(
    Map.groupBy(complete, ({ timeMs }) => timeMs),
    ([timeMs, samples]) => {
      const merged = new Map<string, number | null>();
      for (const { metrics, values } of samples)
        for (const [index, { name, merge }] of metrics.entries()) {
          const combine = merge === 'max' ? maxKnown : sumKnown;
          merged.set(name, combine([merged.get(name) ?? null, known(values[index]!)]));
        }
      const [fullest] = samples
        .filter(({ diskFreeBytes }) => diskFreeBytes >= 0)
        .sort((a, b) => a.diskFreeBytes - b.diskFreeBytes);
      return {
        timeMs,
        metrics: Object.fromEntries(merged),
        diskFreeBytes: fullest?.diskFreeBytes ?? null,
        diskTotalBytes: fullest?.diskTotalBytes ?? null,
      };
    },
  ).sort((a, b) => a.timeMs - b.timeMs);
}
