// The ACL checks with which Moldau protects scheduled delivery. The scheduler writes to a target as the
// broker, so each resource that controls it must need a permission on that target, or on the cluster.
//
//   topic _schedules.T                                          the ACLs of T, instead of its own
//   transactional ids moldau-scheduler.T[/N], ...-admin.T       its own ACLs, and those of T
//   groups moldau-scheduler and moldau-scheduler.*              its own ACLs, and CLUSTER_ACTION to change it
//
// Invariant: a wildcard ACL for groups or transactional ids gives no control over the schedules of a topic.
import { SCHEDULER_GROUP, scheduleTargetOf } from '../records/schedule-record.ts';
import { AclOperation, CLUSTER_NAME, ResourceType } from './acl-binding.ts';

export type AclCheck = readonly [operation: number, resourceType: number, name: string];

const TRANSACTIONAL_ID = new RegExp(String.raw`^${SCHEDULER_GROUP}(?:-admin)?\.([^/]+)`);

/** Returns the checks that replace this one, all of which must pass. Undefined for any other resource. */
export function scheduleAccessChecks(
  operation: number,
  resourceType: number,
  name: string,
): AclCheck[] | undefined {
  if (resourceType === ResourceType.TOPIC) {
    const target = scheduleTargetOf(name);
    return target === undefined ? undefined : [[operation, resourceType, target]];
  }
  if (!name.startsWith(SCHEDULER_GROUP)) return undefined;
  const own: AclCheck = [operation, resourceType, name];
  if (resourceType === ResourceType.TRANSACTIONAL_ID) {
    const target = TRANSACTIONAL_ID.exec(name)?.[1];
    return target === undefined ? undefined : [own, [operation, ResourceType.TOPIC, target]];
  }
  const isReserved = resourceType === ResourceType.GROUP && `${name}.`.startsWith(`${SCHEDULER_GROUP}.`);
  const isChange = operation !== AclOperation.DESCRIBE && operation !== AclOperation.DESCRIBE_CONFIGS;
  return isReserved && isChange
    ? [own, [AclOperation.CLUSTER_ACTION, ResourceType.CLUSTER, CLUSTER_NAME]]
    : undefined;
}
