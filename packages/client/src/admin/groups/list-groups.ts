// ListGroups is sent to every broker, because each reports only the groups that it coordinates.

import {
  listGroupsRequest,
  listGroupsResponse,
  newListGroupsRequest,
} from '@moldau/protocol/generated/list-groups.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { askBrokers, brokerIds } from '../core/every-broker.ts';

/** The group protocol: `classic`, `consumer` (KIP-848), `share` (KIP-932) or `streams` (KIP-1071). */
export type GroupType = 'classic' | 'consumer' | 'share' | 'streams';

export interface ListedGroup {
  readonly group: string;
  /** The group state, for example `Stable`, `Empty` or `PreparingRebalance`. Undefined before Kafka 2.6. */
  readonly state: string | undefined;
  /** Undefined before Kafka 3.7, where all groups are classic. */
  readonly type: GroupType | undefined;
  /** For example `consumer` or `connect`. Empty for a group that only has committed offsets. */
  readonly protocolType: string;
  /** The broker ID of the coordinator. */
  readonly coordinator: number;
}

export interface ListGroupsOptions extends CallOptions {
  /** Returns only groups in these states, for example `Stable` (KIP-518). Requires Kafka 2.6. */
  readonly states?: readonly string[];
  readonly types?: readonly GroupType[];
  /** Returns only groups with these protocol types, for example `consumer` or `connect`. */
  readonly protocolTypes?: readonly string[];
}

const api = { request: listGroupsRequest, response: listGroupsResponse };
const WITH_STATES = 4;
const WITH_TYPES = 5;

/** @throws KafkaError if any broker does not respond in time, because the list would be incomplete */
export async function listGroups(
  door: AdminDoor,
  options: ListGroupsOptions = {},
): Promise<readonly ListedGroup[]> {
  const states = [...(options.states ?? [])];
  const types = [...(options.types ?? [])];
  const minVersion = types.length > 0 ? WITH_TYPES : states.length > 0 ? WITH_STATES : 0;
  const results = await askBrokers(
    door,
    'listing groups',
    await brokerIds(door, 'listing groups', options),
    async (broker, request) => {
      const message = newListGroupsRequest({ statesFilter: states, typesFilter: types });
      const answer = await door.ask(broker, api, message, { ...request, minVersion });
      if (answer.message.errorCode !== 0) return { errorCode: answer.message.errorCode };
      return {
        value: answer.message.groups.map((group) => ({
          group: group.groupId,
          state: group.groupState === '' ? undefined : group.groupState,
          type: group.groupType === '' ? undefined : (group.groupType.toLowerCase() as GroupType),
          protocolType: group.protocolType,
          coordinator: broker,
        })),
      };
    },
    options,
  );
  // If a coordinator moved during the call, two brokers may report the same group.
  const byName = new Map(results.orThrow().flatMap((groups) => groups.map((group) => [group.group, group])));
  const { protocolTypes } = options;
  const wanted = [...byName.values()].filter(
    ({ protocolType }) => protocolTypes === undefined || protocolTypes.includes(protocolType),
  );
  return wanted.sort((a, b) => (a.group < b.group ? -1 : 1));
}
