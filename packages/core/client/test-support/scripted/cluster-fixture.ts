// Three scripted brokers, for the tests of request routing. Network timing varies with the seed.

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ErrorCode, ZERO_UUID } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newCoordinator,
  newFindCoordinatorResponse,
} from '@moldau/protocol/messages/find-coordinator';
import {
  heartbeatRequest,
  heartbeatResponse,
  newHeartbeatRequest,
  newHeartbeatResponse,
} from '@moldau/protocol/messages/heartbeat';
import {
  metadataRequest,
  metadataResponse,
  newMetadataResponse,
  newMetadataResponseBroker,
  newMetadataResponsePartition,
  newMetadataResponseTopic,
  type MetadataRequest,
  type MetadataResponse,
} from '@moldau/protocol/messages/metadata';
import { apiVersionsRequest, apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { KafkaError } from '../../src/errors/kafka-error.ts';
import { forEachSeed, ScriptedBroker, type Simulation } from './scripted-broker.ts';
import type { ClusterOptions } from '../../src/cluster/cluster-options.ts';
import type { Target } from '../../src/cluster/cluster.ts';
import { openCluster, type OpenCluster } from '../../src/cluster/open-cluster.ts';

export const METADATA = { request: metadataRequest, response: metadataResponse };
export const HEARTBEAT = { request: heartbeatRequest, response: heartbeatResponse };
export const FIND = { request: findCoordinatorRequest, response: findCoordinatorResponse };
export const VERSIONS = { request: apiVersionsRequest, response: apiVersionsResponse };

/** Brokers 1, 2 and 3 on hosts `b1`, `b2` and `b3`. Each returns its id as the Heartbeat error code. */
export class ClusterFixture {
  readonly simulation: Simulation;
  readonly brokers: ScriptedBroker[];
  /** The broker list in Metadata responses. */
  advertised = [1, 2, 3].map((nodeId) =>
    newMetadataResponseBroker({ nodeId, host: `b${nodeId}`, port: 9092 }),
  );
  topics: MetadataResponse['topics'] = [];
  controller = 1;
  coordinator = 2;
  errorCode = 0;

  constructor(simulation: Simulation) {
    this.simulation = simulation;
    this.brokers = [1, 2, 3].map((id) => {
      const broker = new ScriptedBroker(simulation, { host: `b${id}`, port: 9092 });
      return broker
        .on(METADATA, (request, version) => this.#metadata(request, version))
        .on(HEARTBEAT, () => newHeartbeatResponse({ errorCode: id }))
        .on(FIND, ({ key, coordinatorKeys }, version) => {
          const { host, port } = this.advertised.find(({ nodeId }) => nodeId === this.coordinator)!;
          const found = { nodeId: this.coordinator, host, port };
          return version < 4
            ? newFindCoordinatorResponse(key === '' ? { errorCode: 1 } : found)
            : newFindCoordinatorResponse({
                coordinators: coordinatorKeys.map((entry) => newCoordinator({ key: entry, ...found })),
              });
        });
    });
  }

  broker(id: number): ScriptedBroker {
    return this.brokers[id - 1]!;
  }

  open(options: Partial<ClusterOptions> = {}): OpenCluster {
    const { scheduler, network } = this.simulation;
    const runtime = {
      clock: scheduler.clock,
      random: scheduler.random.fork(),
      network: network.host('client'),
    };
    return openCluster({
      brokers: ['b1:9092'],
      requestTimeout: 5_000,
      connectTimeout: 1_000,
      ...options,
      runtime,
    });
  }

  topic(name: string, leaders: readonly [leader: number, epoch: number][], id = 1): void {
    this.topics = this.topics.filter((entry) => entry.name !== name);
    this.topics.push(
      newMetadataResponseTopic({
        name,
        topicId: new Uint8Array(16).fill(id),
        partitions: leaders.map(([leaderId, leaderEpoch], partitionIndex) =>
          newMetadataResponsePartition({ partitionIndex, leaderId, leaderEpoch }),
        ),
      }),
    );
  }

  requestCount(api: string): number {
    return this.brokers.reduce(
      (sum, { requestedApis: requestCount }) => sum + requestCount.filter((entry) => entry === api).length,
      0,
    );
  }

  #metadata({ topics }: MetadataRequest, version: number): MetadataResponse {
    const names = topics?.map(({ name }) => name ?? '');
    return newMetadataResponse({
      ...(version >= 13 ? { errorCode: this.errorCode } : {}),
      brokers: this.advertised,
      clusterId: 'c',
      controllerId: this.controller,
      topics:
        names === undefined
          ? this.topics
          : names.map(
              (name) =>
                this.topics.find((entry) => entry.name === name) ??
                newMetadataResponseTopic({
                  name,
                  topicId: ZERO_UUID,
                  errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
                }),
            ),
    });
  }
}

export function scenario(
  name: string,
  body: (scenario: ClusterFixture) => Promise<void>,
  listening: readonly number[] = [1, 2, 3],
): void {
  void it(name, () =>
    forEachSeed(async (simulation) => {
      const context = new ClusterFixture(simulation);
      for (const id of listening) await context.broker(id).listen();
      await body(context);
    }),
  );
}

/** Sends a heartbeat. Returns the id of the broker that responded, or the error code. */
export async function sendHeartbeat(
  cluster: OpenCluster,
  target: Target,
  timeout = 5_000,
): Promise<number | string> {
  try {
    const { message, broker } = await cluster.request(target, HEARTBEAT, newHeartbeatRequest(), { timeout });
    if (typeof target === 'number') assert.equal(broker, target);
    return message.errorCode;
  } catch (error) {
    assert.ok(error instanceof KafkaError, String(error));
    return error.code;
  }
}

export const group = (key: string): Target => ({ coordinator: 'group', key });
