import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
  newConsumerGroupDescribeResponse,
  newDescribedGroup,
  type ConsumerGroupDescribeRequest,
  type ConsumerGroupDescribeResponse,
} from '@moldau/protocol/generated/consumer-group-describe.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { consumerGroupDescribeGuard } from './access/consumer-group-guards.ts';
import { GROUP_OPERATIONS } from './authorized-operations.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const consumerGroupDescribe = defineApi<ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse>({
  request: consumerGroupDescribeRequest,
  response: consumerGroupDescribeResponse,
guard: consumerGroupDescribeGuard,
  chunking: {
    levels: [{ requestField: 'groupIds', responseField: 'groups', keyFields: [] }],
    size: 100,
  },
  async handle(services, context, request) {
    if (!isGroupProtocolEnabled(services, 'consumer')) {
      const errorCode = ErrorCode.UNSUPPORTED_VERSION;
      return newConsumerGroupDescribeResponse({
        groups: request.groupIds.map((groupId) => newDescribedGroup({ groupId, errorCode })),
      });
    }
    const response = await services.groups.consumerGroupDescribe(request, context);
    if (request.includeAuthorizedOperations) {
      for (const group of response.groups)
        if (group.errorCode === ErrorCode.NONE) group.authorizedOperations = GROUP_OPERATIONS;
    }
    return response;
  },
});
