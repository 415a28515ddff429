// Decides who may change the repeating schedules of a topic. WRITE on the topic is not enough, because such a
// schedule belongs to another service, or would produce records forever after its author has been revoked.
import { BUILT_IN_CONNECT } from '@moldau/protocol';
import { AclOperation, ResourceType } from '@moldau/protocol/acls';
import {
  repeatTransactionPrefix,
  SCHEDULER_GROUP,
  scheduleTargetOf,
} from '@moldau/protocol/records/schedule';
import type { ProducedBatch } from '../../partition/batch-preparer.ts';
import type { BrokerContext, RequestContext } from '../context.ts';

/** Returns undefined if the records of this topic need no such check. */
export function repeatPermission(
  { access, audit }: BrokerContext,
  context: RequestContext,
  topic: string,
): ProducedBatch['authorizeRepeats'] {
  const target = access.enabled ? scheduleTargetOf(topic) : undefined;
  if (target === undefined) return undefined;
  const prefix = repeatTransactionPrefix(target);
  // A scheduler stores the next occurrence. The built-in worker bypasses ACLs, but relays anyone's outbox.
  const isAllowed =
    context.principal !== BUILT_IN_CONNECT.user &&
    [prefix, `${SCHEDULER_GROUP}.${target}`].some((id) =>
      access.isAllowed(context, AclOperation.WRITE, ResourceType.TRANSACTIONAL_ID, id),
    );
  if (isAllowed) return undefined;
  return () => {
    audit.denied(context, 'write', `transactional-id ${prefix}`);
    return (
      `Changing a repeating job needs WRITE on the transactional ids ${prefix}*. In moldau.yaml, list the ` +
      'queue under "repeats".'
    );
  };
}
