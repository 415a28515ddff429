// ListGroups is sent to every broker, because each reports only the groups that it coordinates.

import {
  listGroupsRequest,
  listGroupsResponse,
  newListGroupsRequest,
} from '@moldau/protocol/generated/list-groups.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { executeOnBrokers, fetchBrokerIds } from '../core/every-broker.ts';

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

const listGroupsApi = { request: listGroupsRequest, response: listGroupsResponse };
const STATES_FILTER_MIN_VERSION = 4;
const TYPES_FILTER_MIN_VERSION = 5;

/** @throws KafkaError if any broker does not respond in time, because the list would be incomplete */
export async function listGroups(
  context: AdminContext,
  options: ListGroupsOptions = {},
): Promise<readonly ListedGroup[]> {
  const states = [...(options.states ?? [])];
  const types = [...(options.types ?? [])];
  const minVersion = types.length > 0 ? TYPES_FILTER_MIN_VERSION : states.length > 0 ? STATES_FILTER_MIN_VERSION : 0;
  const results = await executeOnBrokers(
    context,
    'listing groups',
    await fetchBrokerIds(context, 'listing groups', options),
    async (broker, request) => {
      const message = newListGroupsRequest({ statesFilter: states, typesFilter: types });
      const response = await context.request(broker, listGroupsApi, message, { ...request, minVersion });
      if (response.message.errorCode !== 0) return { errorCode: response.message.errorCode };
      return {
        value: response.message.groups.map((group) => ({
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
  const matching = [...byName.values()].filter(
    ({ protocolType }) => protocolTypes === undefined || protocolTypes.includes(protocolType),
  );
  return matching.sort((a, b) => (a.group < b.group ? -1 : 1));
}
