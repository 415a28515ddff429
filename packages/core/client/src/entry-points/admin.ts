// The admin client without the producer or consumer, for the CLI, the console and mirrors. Not a public API.

export {
  describeActivity,
  type DescribeActivityRequest,
  type DescribeActivityResponse,
} from '../admin/activity.ts';
export { createAdmin } from '../admin/admin.ts';
export { type ConfigEntry, type ConfigResource, RESOURCE_TYPES } from '../admin/configs/describe-configs.ts';
export { AdminContext } from '../admin/core/admin-context.ts';
export { executeOnBrokers, executeOne, fetchBrokerIds } from '../admin/core/executor.ts';
export type { CallOptions } from '../admin/core/call-options.ts';
export type { GroupDescription } from '../admin/groups/describe-groups.ts';
export type { GroupLag } from '../admin/groups/group-lag.ts';
export type { CommittedOffset } from '../admin/groups/group-offsets.ts';
export type { SeekTarget } from '../admin/groups/seek-group.ts';
export type { ShareBacklog, SharePurge } from '../admin/groups/share-backlog.ts';
export type { ShareGroupOffset } from '../admin/groups/share-groups.ts';
export type { QuotaEntity } from '../admin/quotas.ts';
export {
  type AccessDecision,
  AclEvaluator,
  type AuthorizerPolicy,
  fetchAuthorizerPolicy,
  toAclBinding,
} from '../admin/security/acl-evaluator.ts';
export type { Acl, AclFilter, AclOperation, AclResourceType } from '../admin/security/acls.ts';
export type { DelegationToken } from '../admin/security/delegation-tokens.ts';
export { ACL_OPERATIONS } from '../admin/security/operations.ts';
export { describeDeletedTopics, purgeTopic } from '../admin/topics/deleted-topics.ts';
export type { TopicDescription } from '../admin/topics/describe-topics.ts';
export type { DeclaredTopic, TopicStep } from '../admin/topics/topic-plan.ts';
export type { ActiveProducer } from '../admin/transactions.ts';
