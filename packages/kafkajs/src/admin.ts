// Implements the KafkaJS admin on top of the Moldau admin client, which retries retriable errors itself.

import { alterConfigs, describeConfigs } from './admin-configs.ts';
import { createAcls, deleteAcls, describeAcls } from './admin-acls.ts';
import type { Admin, AdminConfig, AdminEvents } from './admin-api.ts';
import {
  checkGroups,
  deleteGroups,
  fetchOffsets,
  fetchTopicOffsets,
  fetchTopicOffsetsByTimestamp,
  resetOffsets,
  setOffsets,
} from './admin-groups.ts';
import { alterPartitionReassignments, listPartitionReassignments } from './admin-reassignments.ts';
import {
  createPartitions,
  createTopics,
  deleteTopicRecords,
  deleteTopics,
  fetchTopicMetadata,
  listTopics,
} from './admin-topics.ts';
import { ClientLink } from './client-link.ts';
import { asFinalError, asKafkaJSError, mapped } from './error-mapping.ts';
import { KafkaJSProtocolError } from './errors.ts';
import { describeGroup } from './group-description.ts';
import { Instrumentation } from './instrumentation.ts';
import type { KafkaConfig } from './kafka-config.ts';
import type { Logger } from './logger.ts';
import { NetworkEvents } from './network-events.ts';

const EVENTS: AdminEvents = {
  CONNECT: 'admin.connect',
  DISCONNECT: 'admin.disconnect',
  REQUEST: 'admin.network.request',
  REQUEST_TIMEOUT: 'admin.network.request_timeout',
  REQUEST_QUEUE_SIZE: 'admin.network.request_queue_size',
};

export function createAdmin(config: KafkaConfig, options: AdminConfig, logger: Logger): Admin {
  const link = new ClientLink({ config, ...options, logger, what: 'admin client' });
  const instrumentation = new Instrumentation(EVENTS, 'admin', logger);
  const network = new NetworkEvents(instrumentation, EVENTS, config.clientId ?? 'kafkajs');
  /** Connects if necessary, because KafkaJS admin methods work without a prior `connect`. */
  const ask = async <T>(call: (client: ClientLink['client']) => Promise<T>): Promise<T> => {
    try {
      await link.connect();
      return await call(link.client);
    } catch (error) {
      // Throw broker errors unwrapped, as the KafkaJS admin does, because applications check their `type`.
      const answer = asKafkaJSError(error);
      if (answer instanceof KafkaJSProtocolError) throw answer;
      throw asFinalError(error, link.retry.retries, link.retry.initialRetryTime);
    }
  };
  return {
    connect: async () => {
      await link.connect();
      network.start();
      instrumentation.emit(EVENTS.CONNECT, null);
    },
    disconnect: async () => {
      await mapped(() => link.disconnect());
      network.stop();
      instrumentation.emit(EVENTS.DISCONNECT, null);
    },
    listTopics: () => ask(listTopics),
    createTopics: (what) => ask((client) => createTopics(client, what)),
    deleteTopics: ({ topics, timeout }) => ask((client) => deleteTopics(client, topics, timeout)),
    createPartitions: (what) => ask((client) => createPartitions(client, what)),
    fetchTopicMetadata: (what) => ask((client) => fetchTopicMetadata(client, what?.topics)),
    fetchOffsets: (what) => ask((client) => fetchOffsets(client, what)),
    fetchTopicOffsets: (topic) => ask((client) => fetchTopicOffsets(client, topic)),
    fetchTopicOffsetsByTimestamp: (topic, timestamp) =>
      ask((client) => fetchTopicOffsetsByTimestamp(client, topic, timestamp)),
    describeCluster: () =>
      ask(async (client) => {
        const { brokers, controller, clusterId } = await client.admin.cluster.describe();
        return {
          brokers: brokers.map(({ id, host, port }) => ({ nodeId: id, host, port })),
          controller: controller < 0 ? null : controller,
          clusterId: clusterId as string,
        };
      }),
    setOffsets: (what) => ask((client) => setOffsets(client, what)),
    resetOffsets: (what) => ask((client) => resetOffsets(client, what)),
    describeConfigs: ({ resources, includeSynonyms = false }) =>
      ask((client) => describeConfigs(client, resources, includeSynonyms)),
    alterConfigs: ({ resources, validateOnly = false }) =>
      ask((client) => alterConfigs(client, resources, validateOnly)),
    listGroups: () =>
      ask(async (client) => ({
        groups: (await client.admin.groups.list()).map(({ group, protocolType }) => ({
          groupId: group,
          protocolType,
        })),
      })),
    deleteGroups: (groupIds) => ask((client) => deleteGroups(client, groupIds)),
    describeGroups: (groupIds) =>
      ask(async (client) => {
        checkGroups(groupIds);
        return { groups: await Promise.all(groupIds.map((group) => describeGroup(client, group))) };
      }),
    describeAcls: (filter) => ask((client) => describeAcls(client, filter)),
    deleteAcls: ({ filters }) => ask((client) => deleteAcls(client, filters)),
    createAcls: ({ acl }) => ask((client) => createAcls(client, acl)),
    deleteTopicRecords: ({ topic, partitions }) =>
      ask((client) => deleteTopicRecords(client, topic, partitions)),
    alterPartitionReassignments: ({ topics, timeout }) =>
      ask((client) => alterPartitionReassignments(client, topics, timeout)),
    listPartitionReassignments: ({ topics, timeout }) =>
      ask((client) => listPartitionReassignments(client, topics, timeout)),
    logger: () => logger,
    on: (name: string, listener: (event: never) => unknown) => instrumentation.on(name, listener as never),
    events: EVENTS,
  };
}
