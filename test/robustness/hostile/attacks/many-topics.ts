// Sends small requests whose cost depends on the broker's state: it has many ACLs, topic keys and deleted
// topics. The other attacks send these APIs to a broker that has none of them.
import { AclOperation, PatternType, PermissionType, ResourceType } from '@moldau/protocol/acls';
import {
  alterDeletedTopicRequest,
  alterDeletedTopicResponse,
} from '@moldau/protocol/messages/alter-deleted-topic';
import { createAclsRequest, createAclsResponse } from '@moldau/protocol/messages/create-acls';
import {
  deleteTopicsRequest,
  deleteTopicsResponse,
  newDeleteTopicsRequest,
  newDeleteTopicState,
} from '@moldau/protocol/messages/delete-topics';
import {
  describeDeletedTopicsRequest,
  describeDeletedTopicsResponse,
} from '@moldau/protocol/messages/describe-deleted-topics';
import {
  fetchTopicKeysRequest,
  fetchTopicKeysResponse,
  newFetchTopicKeysRequest,
} from '@moldau/protocol/messages/fetch-topic-keys';
import { takeoverRequest, takeoverResponse } from '@moldau/protocol/messages/takeover';
import { checkErrors, createTopics } from '../../../harness/requests.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import { WireClient } from '../../../harness/wire-client.ts';
import type { Attack, AttackHarness } from '../harness.ts';

const TOPICS = 200;
const ACLS = 5000;
const ALTERED_TOPICS = 20;

export const manyTopics: Attack = {
  name: 'many-topics',
  weight: 1,
  short: 1,
  async run(harness) {
    await harness.attempt(() => sendRequests(harness));
    return `${TOPICS} topics with ${ACLS} readers`;
  },
};

async function sendRequests(harness: AttackHarness): Promise<void> {
  const check = (api: string, results: Parameters<typeof checkErrors>[1] = []): Promise<void> => {
    checkErrors(api, results);
    return harness.checkHealth({ api, where: 'many topics and ACLs' });
  };
  const prefix = `many-${harness.nextRequestId()}-`;
  const names = Array.from({ length: TOPICS }, (_, index) => `${prefix}${index}`);
  using client = await WireClient.open(harness.broker.port);
  checkErrors('CreateTopics', await createTopics(client, names, 1));
  await addReaders(client, prefix);
  await harness.discardLatencies();

  const keys = [];
  for (const topic of [...names, null]) {
    const request = newFetchTopicKeysRequest({ topic, createIfMissing: true });
    keys.push(await client.request(fetchTopicKeysRequest, fetchTopicKeysResponse, request));
  }
  await check('FetchTopicKeys', keys);
  await check('Takeover', [await client.request(takeoverRequest, takeoverResponse, { dryRun: false })]);

  const topics = names.map((name) => newDeleteTopicState({ name }));
  const deletion = newDeleteTopicsRequest({ topics, timeoutMs: DEFAULT_TIMEOUT_MS });
  const { responses } = await client.request(deleteTopicsRequest, deleteTopicsResponse, deletion);
  await check('DeleteTopics', responses);
  await client.request(describeDeletedTopicsRequest, describeDeletedTopicsResponse, { name: null });
  await check('DescribeDeletedTopics');

  const altered = [];
  for (const [index, { name, topicId }] of responses.slice(0, ALTERED_TOPICS).entries()) {
    const request = { name: name!, topicId, purge: index % 2 === 0 };
    altered.push(await client.request(alterDeletedTopicRequest, alterDeletedTopicResponse, request));
  }
  await check('AlterDeletedTopic', altered);
}

/** An earlier attack can have reached the limit of ACLs, so this ignores errors. */
async function addReaders(client: WireClient, prefix: string): Promise<void> {
  const creations = Array.from({ length: ACLS }, (_, index) => ({
    resourceType: ResourceType.TOPIC,
    resourceName: prefix,
    resourcePatternType: PatternType.PREFIXED,
    principal: `User:reader-${index}`,
    host: '*',
    operation: AclOperation.READ,
    permissionType: PermissionType.ALLOW,
  }));
  await client.request(createAclsRequest, createAclsResponse, { creations });
}
