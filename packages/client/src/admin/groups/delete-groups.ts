import { ErrorCode } from '@moldau/protocol';
import {
  deleteGroupsRequest,
  deleteGroupsResponse,
  newDeleteGroupsRequest,
} from '@moldau/protocol/generated/delete-groups.ts';
import { nonEmpty } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { toCoordinators } from '../core/routes.ts';
import { movedGroup } from './moved-group.ts';

const api = { request: deleteGroupsRequest, response: deleteGroupsResponse };

export function deleteGroups(door: AdminDoor): OneOrMany<string, void, CallOptions> {
  return oneOrMany((groups, options = {}) =>
    askEach<string, void>(
      door,
      {
        what: 'deleting groups',
        items: groups.map((group) => nonEmpty(group, 'a group id')),
        route: toCoordinators(door, 'group', (group) => group),
        moved: movedGroup(door),
        send: async (target, some, request) => {
          const message = newDeleteGroupsRequest({ groupsNames: [...some] });
          const answer = await door.ask(target, api, message, request);
          const results = new Map(answer.message.results.map((result) => [result.groupId, result]));
          return some.map((group) => {
            const result = results.get(group);
            const errorCode = result?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            return errorCode === 0
              ? { value: undefined }
              : { errorCode, message: result?.errorMessage ?? null };
          });
        },
        place: (group) => ({ group }),
      },
      options,
    ),
  );
}
