// ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848), with their ACL checks.
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
  newConsumerGroupHeartbeatResponse,
  type ConsumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatResponse,
} from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation, ResourceType } from '../image/acl-binding.ts';
import { consumerGroupHeartbeatGuard } from './access/consumer-group-guards.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const consumerGroupHeartbeat = defineApi<
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse
>({
  request: consumerGroupHeartbeatRequest,
  response: consumerGroupHeartbeatResponse,
  onArrayTooLong: newConsumerGroupHeartbeatResponse,
guard: consumerGroupHeartbeatGuard,
  handle(services, context, request) {
    const { access, groups, scheduler } = services;
    if (!isGroupProtocolEnabled(services, 'consumer'))
      return newConsumerGroupHeartbeatResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
    return groups.consumerGroupHeartbeat(request, {
      apiVersion: context.apiVersion,
      clientId: context.clientId,
      clientHost: context.clientHost,
      mayDescribe: (topic) =>
        !access.enabled || access.isAllowed(context, AclOperation.DESCRIBE, ResourceType.TOPIC, topic),
      pause: () => scheduler.yieldIfNeeded(context.connection),
    });
  },
});
