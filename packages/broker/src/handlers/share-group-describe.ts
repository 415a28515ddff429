import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newDescribedGroup,
  newShareGroupDescribeResponse,
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
  type ShareGroupDescribeRequest,
  type ShareGroupDescribeResponse,
} from '@moldau/protocol/generated/share-group-describe.ts';
import { shareGroupDescribeGuard } from './access/share-guards.ts';
import { GROUP_OPERATIONS } from './authorized-operations.ts';
import { isGroupProtocolEnabled } from './group-protocols.ts';
import { defineApi } from './services.ts';

export const shareGroupDescribe = defineApi<ShareGroupDescribeRequest, ShareGroupDescribeResponse>({
  request: shareGroupDescribeRequest,
  response: shareGroupDescribeResponse,
guard: shareGroupDescribeGuard,
  chunking: { levels: [{ requestField: 'groupIds', responseField: 'groups', keyFields: [] }], size: 100 },
  async handle(services, _context, request) {
    if (!isGroupProtocolEnabled(services, 'share')) {
      const errorCode = ErrorCode.UNSUPPORTED_VERSION;
      return newShareGroupDescribeResponse({
        groups: request.groupIds.map((groupId) => newDescribedGroup({ groupId, errorCode })),
      });
    }
    const response = await services.groups.shareGroupDescribe(request);
    if (request.includeAuthorizedOperations)
      for (const group of response.groups)
        if (group.errorCode === ErrorCode.NONE) group.authorizedOperations = GROUP_OPERATIONS;
    return response;
  },
});
