// DescribeActivity, a Moldau extension that reports what the console shows beyond Kafka's APIs. It uses the
// Kafka protocol so that authentication, ACLs and quotas apply. See docs/internals/console.md.
//
//   section             requires
//   topics              DESCRIBE on each topic
//   groups, history     DESCRIBE on each group, and on each of its topics
//   process, clients    DESCRIBE on the cluster; a producer also requires DESCRIBE on its topic
//   audit               ALTER on the cluster, because the entries name the resources of all users
//
// Invariant: of the brokers in one process, only the first reports anything, so nothing is counted twice.
import { ErrorCode } from '@moldau/protocol';
import {
  type DescribeActivityRequest,
  describeActivityRequest,
  type DescribeActivityResponse,
  describeActivityResponse,
  newDescribeActivityResponse,
} from '@moldau/protocol/messages/describe-activity';
import { AclOperation, CLUSTER_NAME, ResourceType } from '@moldau/protocol/acls';
import { enumName } from '../../instrumentation/audit-log.ts';
import { defineApi } from '../define-api.ts';

/** Returns the operations on the cluster that the requested sections need. */
const clusterOperations = (request: DescribeActivityRequest): number[] => [
  ...(request.includeProcess || request.includeClients ? [AclOperation.DESCRIBE] : []),
  ...(request.includeAudit ? [AclOperation.ALTER] : []),
];

export const describeActivity = defineApi<DescribeActivityRequest, DescribeActivityResponse>({
  request: describeActivityRequest,
  response: describeActivityResponse,
  async handle({ access, audit, activity, brokerId, metadata, scheduler }, context, request) {
    for (const operation of clusterOperations(request)) {
      if (access.isAllowed(context, operation, ResourceType.CLUSTER, CLUSTER_NAME)) continue;
      audit.denied(context, enumName(AclOperation, operation), `cluster ${CLUSTER_NAME}`);
      return newDescribeActivityResponse({ errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED });
    }
    const { source } = activity;
    const response = newDescribeActivityResponse();
    if (source?.brokerIds[0] !== brokerId) return response;
    source.markWatched();
    response.brokerIds = [...source.brokerIds];
    response.metadataVersion = metadata.image.version;
    const mayDescribe = (type: number, name: string): boolean =>
      access.isAllowed(context, AclOperation.DESCRIBE, type, name);
    const isVisible = ({ name }: { readonly name: string }): boolean => mayDescribe(ResourceType.TOPIC, name);
    const forEach = <Item>(items: Iterable<Item>, work: (item: Item) => unknown): Promise<void> =>
      scheduler.forEach(context.connection, items, work);

    if (request.includeTopics)
      await forEach(source.topics(), (topic) => isVisible(topic) && response.topics.push(topic));
    if (request.includeGroups)
      await forEach(await source.groups(), (group) => {
        if (mayDescribe(ResourceType.GROUP, group.name))
          response.groups.push({ ...group, topics: group.topics.filter(isVisible) });
      });
    if (request.historyOfGroup !== null && mayDescribe(ResourceType.GROUP, request.historyOfGroup)) {
      const history = source.groupHistory(request.historyOfGroup);
      // The samples are totals, so they would reveal the lag in a topic that the client may not describe.
      if (history.topics.values().every((name) => isVisible({ name })))
        response.groupHistory = [...history.samples];
    }
    if (request.includeProcess) response.process = await source.process(request.waitForProbes);
    if (request.includeClients) {
      response.clients = await source.clients();
      await forEach(
        source.producers(),
        (producer) => isVisible({ name: producer.topic }) && response.producers.push(producer),
      );
    }
    if (request.includeAudit) response.audit = source.audit();
    return response;
  },
});
