// Sends many elements to each API that changes the metadata. Each commit waits for the disk or for
// PostgreSQL, so a request with one commit per element would not get its response in time.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import { AUTHORIZER_CONFIG } from '../../test-support/authorized-cluster.ts';
import { sendForErrorCodes } from '../../test-support/requests/send-request.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';
import { ConfigResourceType } from '../config/config-resource.ts';

const NAMES = Array.from({ length: 200 }, (_, index) => `name-${index}`);
/** A large request may be divided into chunks, each with its own commit. */
const MAX_COMMITS = NAMES.length / 20;

const topicConfig = (resourceName: string, value: string) => ({
  resourceType: ConfigResourceType.TOPIC,
  resourceName,
  configs: [{ name: 'retention.ms', value }],
});
const READ = { operation: AclOperation.READ, permissionType: PermissionType.ALLOW };

/** The requests run in this order, because later ones change what earlier ones have created. */
const REQUESTS: Readonly<Record<string, Record<string, unknown>>> = {
  Metadata: { topics: NAMES.map((name) => ({ name: `auto-${name}` })), allowAutoTopicCreation: true },
  CreateTopics: { topics: NAMES.map((name) => ({ name, numPartitions: 1, replicationFactor: 1 })) },
  CreatePartitions: { topics: NAMES.map((name) => ({ name, count: 2, assignments: null })) },
  AlterConfigs: { resources: NAMES.map((name) => topicConfig(name, '1000')) },
  IncrementalAlterConfigs: { resources: NAMES.map((name) => topicConfig(name, '2000')) },
  DeleteTopics: { topics: NAMES.map((name) => ({ name })) },
  CreateAcls: {
    creations: NAMES.map((resourceName) => ({
      resourceType: ResourceType.TOPIC,
      resourceName,
      resourcePatternType: PatternType.LITERAL,
      principal: 'User:alice',
      host: '*',
      ...READ,
    })),
  },
  DeleteAcls: {
    filters: NAMES.map((resourceNameFilter) => ({
      resourceTypeFilter: ResourceType.TOPIC,
      resourceNameFilter,
      principalFilter: null,
      hostFilter: null,
      ...READ,
    })),
  },
  AlterClientQuotas: {
    entries: NAMES.map((entityName) => ({
      entity: [{ entityType: 'user', entityName }],
      ops: [{ key: 'producer_byte_rate', value: 1 }],
    })),
  },
  AlterUserScramCredentials: {
    upsertions: NAMES.map((name) => ({
      name,
      mechanism: 1,
      iterations: 4096,
      salt: new Uint8Array(8),
      saltedPassword: new Uint8Array(32),
    })),
  },
};

test('a request that changes the metadata needs far fewer commits than it has elements', (t) =>
  simulate({ config: AUTHORIZER_CONFIG }, async (cluster) => {
    const client = await cluster.connect();
    const propose = t.mock.method(cluster.running.brokers[0]!.context.metadata, 'propose');
    for (const [name, fields] of Object.entries(REQUESTS)) {
      propose.mock.resetCalls();
      const errorCodes = await sendForErrorCodes(client, name, fields);
      assert.deepEqual(new Set(errorCodes), new Set([ErrorCode.NONE]), name);
      const commits = propose.mock.callCount();
      assert.ok(commits >= 1 && commits <= MAX_COMMITS, `${name} made ${commits} commits`);
    }
  }));
