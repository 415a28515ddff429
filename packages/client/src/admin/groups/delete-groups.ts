import { ErrorCode } from '@moldau/protocol';
import {
  deleteGroupsRequest,
  deleteGroupsResponse,
  newDeleteGroupsRequest,
} from '@moldau/protocol/generated/delete-groups.ts';
import { requireNonEmpty } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { routeToCoordinators } from '../core/routes.ts';
import { invalidateGroupCoordinator } from './moved-group.ts';

const deleteGroupsApi = { request: deleteGroupsRequest, response: deleteGroupsResponse };

export function deleteGroups(context: AdminContext): OneOrMany<string, void, CallOptions> {
  return oneOrMany((groups, options = {}) =>
    executeBatch<string, void>(
      context,
      {
        description: 'deleting groups',
        items: groups.map((group) => requireNonEmpty(group, 'a group id')),
        route: routeToCoordinators(context, 'group', (group) => group),
        onRetry: invalidateGroupCoordinator(context),
        send: async (target, batch, request) => {
          const message = newDeleteGroupsRequest({ groupsNames: [...batch] });
          const response = await context.request(target, deleteGroupsApi, message, request);
          const results = new Map(response.message.results.map((result) => [result.groupId, result]));
          return batch.map((group) => {
            const result = results.get(group);
            const errorCode = result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            return errorCode === 0
              ? { value: undefined }
              : { errorCode, message: result?.errorMessage ?? null };
          });
        },
        errorDetails: (group) => ({ group }),
      },
      options,
    ),
  );
}
