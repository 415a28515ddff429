// Resolves `protocol: 'auto'` for a group.
//
//   brokers lack ConsumerGroupHeartbeat, or group.version < 1   classic
//   the group has classic members                               classic
//   otherwise                                                   consumer
//
// A KIP-848 member that joins a classic group makes the brokers convert it (group.consumer.migration.policy),
// which overrides the other clients' assignors. That requires an explicit `protocol: 'consumer'`.

import { ErrorCode } from '@moldau/protocol';
import {
  describeGroupsRequest,
  describeGroupsResponse,
  newDescribeGroupsRequest,
} from '@moldau/protocol/generated/describe-groups.ts';

import type { Cluster } from '../../cluster/cluster.ts';
import { CONSUMER_GROUP_HEARTBEAT } from './consumer-protocol/running-epoch-member.ts';
import { isCoordinatorMoved, groupError, isRetriableGroupError } from './group-errors.ts';

/** @throws KafkaError, which may be retriable */
export async function chooseProtocol(cluster: Cluster, groupId: string): Promise<'classic' | 'consumer'> {
  const coordinator = { coordinator: 'group', key: groupId } as const;
  const version = await cluster.version(coordinator, CONSUMER_GROUP_HEARTBEAT, { connectionKey: 'group' });
  if (version === undefined || cluster.feature('group.version') < 1) return 'classic';
  const { message } = await cluster.request(
    coordinator,
    { request: describeGroupsRequest, response: describeGroupsResponse },
    newDescribeGroupsRequest({ groups: [groupId] }),
    { connectionKey: 'group' },
  );
  const group = message.groups[0];
  if (group === undefined) return 'consumer';
  if (isCoordinatorMoved(group.errorCode)) cluster.invalidateCoordinator('group', groupId);
  if (isRetriableGroupError(group.errorCode)) throw groupError(group.errorCode, groupId, { retriable: true });
  // An unknown group is new or uses KIP-848. Any other error surfaces when joining.
  return group.errorCode === ErrorCode.NONE && group.members.length > 0 ? 'classic' : 'consumer';
}
