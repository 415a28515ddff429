// Reads, alters and resets a connector's offsets (KIP-875). For a sink they are the committed offsets of its
// consumer group. For a source they are the records in the offsets topic. Offsets can be changed only while
// the connector is stopped.
//
// Invariant: a change that the sink would ignore, because its destination stores the offsets, is refused.

import { type Kafka, KafkaError, type TopicPartition } from '@moldau/client';
import { withFields } from '@moldau/client/logger';
import { openSinkLog } from '@moldau/client/service';
import { isObject, toDisplayText } from '@moldau/schemas/data/json';
import type { SinkDefinition } from '../api/connector.ts';
import { findRegisteredConnector } from '../plan/connector-registry.ts';
import { errorMessage } from '../toolkit/retry.ts';
import type { StoredOffset } from '../source/source-offsets.ts';
import type { Ownership } from '../api/writer-api.ts';
import { rejectDrill } from '../runtime/cluster-recovery.ts';
import { TaskScope } from '../runtime/task-scope.ts';
import { confineOwnership, createOwnership } from '../sink/recovery/check-history.ts';
import type { TopicEntry } from '../runtime/compacted-topic.ts';
import type { StoredConnector } from '../worker/config-store.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import type { ConnectorViews } from './connector-views.ts';
import { findForeignDestinations } from '../lifecycle/sink-destinations.ts';
import { RestError } from './rest-error.ts';

interface SinkPosition {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number | null;
}

export class ConnectorOffsets {
  readonly #worker: ConnectWorker;
  readonly #views: ConnectorViews;

  constructor(worker: ConnectWorker, views: ConnectorViews) {
    this.#worker = worker;
    this.#views = views;
  }

  /**
   * Returns a connector's offsets.
   *
   * @throws RestError or KafkaError
   */
  async read(name: string): Promise<{ readonly offsets: readonly StoredOffset[] }> {
    const connector = this.#views.requireConnector(name);
    if (this.#views.type(connector.config) === 'source') return { offsets: this.#worker.offsets.all(name) };
    const committed = await this.#groups.committed(this.#worker.sinkGroup(connector));
    return {
      offsets: committed.map(({ topic, partition, offset }) => ({
        partition: { kafka_topic: topic, kafka_partition: partition },
        offset: { kafka_offset: offset },
      })),
    };
  }

  /**
   * Sets or deletes individual offsets of a stopped connector.
   *
   * @throws RestError or KafkaError
   */
  async alter(name: string, body: unknown): Promise<object> {
    const positions = parseOffsets(body);
    if (positions.length === 0)
      throw new RestError(400, 'Partitions / offsets need to be provided for an alter offsets request');
    const connector = this.#requireStopped(name);
    if (this.#views.type(connector.config) === 'source') {
      const entries = positions.map((position) => this.#sourceEntry(name, position));
      await this.#worker.fenceSource(name);
      await this.#worker.writeOffsets(...entries);
    } else {
      const sinkPositions = positions.map(parseSinkPosition);
      await this.#changeGroupOffsets(connector, 'alter', async (group) => {
        const committed = await this.#groups.committed(group);
        const previous = ({ topic, partition }: TopicPartition) =>
          committed.find((each) => each.topic === topic && each.partition === partition);
        if (sinkPositions.some((position) => (position.offset ?? -1) < (previous(position)?.offset ?? 0)))
          this.#requireRewindable(connector);
        const altered = sinkPositions.flatMap(({ offset, ...topicPartition }) =>
          offset === null
            ? []
            : [{ ...topicPartition, offset, metadata: previous(topicPartition)?.metadata ?? '' }],
        );
        const deleted = sinkPositions.filter(({ offset }) => offset === null);
        if (altered.length > 0) (await this.#groups.alterOffsets(group, altered)).orThrow();
        if (deleted.length > 0) (await this.#groups.deleteOffsets(group, deleted)).orThrow();
      });
      await this.#resetDestinationOffsets(connector, sinkPositions);
    }
    return { message: 'The offsets for this connector have been altered successfully' };
  }

  /**
   * Deletes all offsets of a stopped connector.
   *
   * @throws RestError or KafkaError
   */
  async reset(name: string): Promise<object> {
    const connector = this.#requireStopped(name);
    if (this.#views.type(connector.config) === 'source') {
      await this.#worker.fenceSource(name);
      const stored = this.#worker.offsets.all(name);
      await this.#worker.writeOffsets(
        ...stored.map(({ partition }) => this.#sourceEntry(name, { partition, offset: null })),
      );
    } else {
      this.#requireRewindable(connector);
      await this.#changeGroupOffsets(connector, 'reset', async (group) => {
        await this.#groups.delete(group).catch((error: unknown) => {
          // The group does not exist if the sink has not consumed anything yet.
          if (!(error instanceof KafkaError) || error.code !== 'GROUP_ID_NOT_FOUND') throw error;
        });
      });
      await this.#resetDestinationOffsets(connector);
    }
    return { message: 'The offsets for this connector have been reset successfully' };
  }

  /**
   * Deletes the offsets that a sink stores in its destination. If `partitions` is omitted, deletes the
   * offsets of all partitions. This is the last step of a request, so the client can repeat the entire
   * request if this step fails.
   */
  async #resetDestinationOffsets(
    connector: StoredConnector,
    partitions?: readonly SinkPosition[],
  ): Promise<void> {
    const { name, config } = connector;
    const sinkDefinition = this.#sinkDefinition(connector);
    if (sinkDefinition?.resetOffsets === undefined) return;
    const planned = await this.#worker.plan(name, config);
    const { config: parsedConfig, allowedPaths, maskValues, hideSecrets } = planned;
    const { kafka } = this.#worker.options;
    // A destination that cannot be read cannot be reset either, and the sink decides what that means.
    const [foreign] =
      planned.kind === 'sink' ? await findForeignDestinations(planned, kafka).catch(() => []) : [];
    if (foreign !== undefined) throw new RestError(409, maskValues(foreign.reason));
    const { clock, random } = kafka.cluster;
    const scope = new TaskScope(clock, withFields(this.#worker.options.logger, { connector: name }));
    scope.hideSecrets = hideSecrets;
    const context = {
      name,
      config: parsedConfig,
      clock: scope.clock,
      random,
      logger: scope.logger,
      allowedPaths,
    };
    try {
      const getOwnership = await findOwnerships(kafka, scope);
      await scope.call('Resetting the offsets', () =>
        sinkDefinition.resetOffsets?.(context, partitions, getOwnership),
      );
    } catch (error) {
      throw new RestError(500, maskValues(errorMessage(error)));
    } finally {
      scope.end();
    }
  }

  #sinkDefinition({ config }: StoredConnector): SinkDefinition | undefined {
    const found = findRegisteredConnector(config['connector.class'], this.#worker.options.plugins);
    return typeof found === 'string' || found.kind === 'source' ? undefined : found;
  }

  get #groups(): ConnectWorker['options']['kafka']['admin']['groups'] {
    return this.#worker.options.kafka.admin.groups;
  }

  #requireStopped(name: string): StoredConnector {
    const connector = this.#views.requireConnector(name);
    if (connector.targetState === 'STOPPED' && connector.slots.length === 0) return connector;
    throw new RestError(
      400,
      'Connectors must be in the STOPPED state before their offsets can be modified. This can be done ' +
        `for the specified connector by issuing a 'PUT' request to the '/connectors/${name}/stop' endpoint`,
    );
  }

  async #changeGroupOffsets(
    connector: StoredConnector,
    operation: 'alter' | 'reset',
    change: (group: string) => Promise<void>,
  ): Promise<void> {
    const { name } = connector;
    const group = this.#worker.sinkGroup(connector);
    try {
      await this.#worker.offsetBackup.change({ connector: name, group }, operation, () => change(group));
    } catch (error) {
      if (!(error instanceof KafkaError) || !GROUP_NOT_EMPTY_CODES.has(error.code)) throw error;
      throw new RestError(
        500,
        `Failed to ${operation} consumer group offsets for connector ${name}: its tasks have not stopped ` +
          'yet. Retry in a moment.',
      );
    }
  }

  /** @throws RestError 400 if the destination has offsets that the sink cannot reset */
  #requireRewindable(connector: StoredConnector): void {
    const sinkDefinition = this.#sinkDefinition(connector);
    if (sinkDefinition?.storesOffsets !== true || sinkDefinition.resetOffsets !== undefined) return;
    throw new RestError(
      400,
      `The offsets of connector ${connector.name} cannot be moved back, because its destination records ` +
        'what was written and the sink would skip those records. To write them again, create a connector ' +
        'with another name and an empty destination.',
    );
  }

  /**
   * Returns the offsets-topic record for a source offset.
   *
   * @throws RestError if the partition is missing
   */
  #sourceEntry(name: string, { partition, offset }: StoredOffset): TopicEntry {
    if (!isObject(partition))
      throw new RestError(400, 'The partition for a source connector offset cannot be null or missing');
    return this.#worker.offsets.entry(name, partition, offset);
  }
}

const GROUP_NOT_EMPTY_CODES: ReadonlySet<string> = new Set([
  'UNKNOWN_MEMBER_ID',
  'REBALANCE_IN_PROGRESS',
  'NON_EMPTY_GROUP',
  'GROUP_SUBSCRIBED_TO_TOPIC',
]);

function parseOffsets(body: unknown): readonly StoredOffset[] {
  const offsets: readonly unknown[] = isObject(body) && Array.isArray(body.offsets) ? body.offsets : [];
  return offsets.map((item) => {
    const { partition, offset } = isObject(item) ? item : {};
    return { partition, offset };
  });
}

/**
 * Parses one entry of a sink's offsets request.
 *
 * @throws RestError 400 if it is malformed
 */
function parseSinkPosition({ partition: topicPartition, offset }: StoredOffset): SinkPosition {
  const fail = (message: string): never => {
    throw new RestError(400, message);
  };
  if (!isObject(topicPartition))
    return fail('The partition for a sink connector offset cannot be null or missing');
  const { kafka_topic: topic, kafka_partition: partition } = topicPartition;
  if (!('kafka_topic' in topicPartition) || !('kafka_partition' in topicPartition))
    return fail(
      "The partition for a sink connector offset must contain the keys 'kafka_topic' and 'kafka_partition'",
    );
  if (topic === null) return fail('Kafka topic names must be valid strings and may not be null');
  if (partition === null) return fail('Kafka partitions must be valid numbers and may not be null');
  if (!/^\d+$/.test(toDisplayText(partition)))
    return fail(
      `Failed to parse the following Kafka partition value in the provided offsets: '${toDisplayText(partition)}'. Partition values for sink connectors need to be integers.`,
    );
  const found = { topic: toDisplayText(topic), partition: Number(partition) };
  if (offset === null || offset === undefined) return { ...found, offset: null };
  if (!isObject(offset) || !('kafka_offset' in offset))
    return fail("The offset for a sink connector should either be null or contain the key 'kafka_offset'");
  if (!/^\d+$/.test(toDisplayText(offset.kafka_offset)))
    return fail(
      `Failed to parse the following Kafka offset value in the provided offsets: '${toDisplayText(offset.kafka_offset)}'. Offset values for sink connectors need to be integers.`,
    );
  return { ...found, offset: Number(offset.kafka_offset) };
}

/** @throws NotOwnerError or KafkaError */
async function findOwnerships(
  kafka: Kafka,
  scope: TaskScope,
): Promise<(partition: TopicPartition) => Ownership> {
  const { cluster } = kafka;
  const { signal } = scope;
  const ownerEpoch = await rejectDrill(kafka, { signal });
  return (partition) => {
    const { claim, verify } = createOwnership(openSinkLog(cluster, partition, signal), ownerEpoch);
    const verifyIfPresent = async (history: string | undefined): Promise<void> => {
      // The destination also has the offsets of deleted topics, of which only the epoch can be checked.
      const topics = await cluster.topics([partition.topic], { signal, allowMissing: true });
      if (topics.get(partition.topic)?.partitions[partition.partition] === undefined) claim(history);
      else await verify(history);
    };
    return confineOwnership({ claim, verify: verifyIfPresent }, scope);
  };
}
