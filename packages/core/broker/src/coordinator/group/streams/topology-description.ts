// Topology descriptions of streams groups (KIP-1331): the processor graph that `Topology.describe()` prints.
//
// Kafka hands descriptions to a plugin. Moldau behaves like Kafka's built-in plugin, which keeps them in
// memory. The coordinator requests the description in a heartbeat response, a member uploads it with
// StreamsGroupTopologyDescriptionUpdate, and StreamsGroupDescribe returns it.
//
// Invariants:
// - A description belongs to the group's topology, which cannot change while the group exists.
// - A description counts towards the coordinator's memory limit and is deleted with its group.
import type {
  DescribedGroup,
  TopologyDescription,
  TopologyDescriptionNode,
} from '@moldau/protocol/messages/streams-group-describe';
import type { StreamsGroupTopologyDescriptionUpdateRequest as UpdateRequest } from '@moldau/protocol/messages/streams-group-topology-description-update';
import { type DecisionContext, respondWith } from '../../runtime/coordinator-runtime.ts';
import type { GroupDecision, GroupStateView } from '../group-decision.ts';
import { groupError, type GroupError, isGroupError, unknownMemberError } from '../group-error.ts';
import type { StoredDescription, StreamsGroup, StreamsMember } from './streams-group.ts';

const NodeType = { SOURCE: 1, PROCESSOR: 2, SINK: 3 } as const;
const DescriptionStatus = { NOT_STORED: 1, AVAILABLE: 3 } as const;

/** The first version of StreamsGroupHeartbeat whose response can request the description. */
const DESCRIPTION_VERSION = 1;
/** How long the coordinator waits for a requested description before it requests the description again. */
const REQUEST_BACKOFF_MS = 30_000;
/** Estimated memory overhead of a node and of a string. */
const NODE_BYTES = 300;
const STRING_BYTES = 32;
/**
 * Maximum combined number of nodes and names (of topics, stores and successors) in one description. It bounds
 * the time for which an upload blocks the event loop.
 */
const MAX_ELEMENTS = 100_000;

/** Whether the response to this member's heartbeat should request the description. */
export function isDescriptionDue(
  group: StreamsGroup,
  member: StreamsMember,
  apiVersion: number,
  monotonicMs: number,
): boolean {
  return (
    apiVersion >= DESCRIPTION_VERSION &&
    group.description === undefined &&
    member.topologyEpoch === group.topology?.epoch &&
    monotonicMs - group.descriptionRequestedAtMs >= REQUEST_BACKOFF_MS
  );
}

/** The fields of StreamsGroupDescribe for a request that sets `includeTopologyDescription`. */
export const describedTopologyFields = ({ description }: StreamsGroup): Partial<DescribedGroup> => ({
  topologyDescription: description?.value ?? null,
  topologyDescriptionStatus:
    description === undefined ? DescriptionStatus.NOT_STORED : DescriptionStatus.AVAILABLE,
});

export function decideDescriptionUpdate(
  state: GroupStateView,
  context: DecisionContext,
  request: UpdateRequest,
): GroupDecision {
  const { groupId, memberId, topologyEpoch } = request;
  const reject = (error: GroupError['error'], message: string) =>
    respondWith(context, groupError(error, message));
  const group = state.streamsGroups.get(groupId);
  if (group === undefined) {
    const isOtherType = state.classicGroup(groupId) !== undefined || state.isModernGroup(groupId);
    return reject(
      'GROUP_ID_NOT_FOUND',
      `Group ${groupId} ${isOtherType ? 'is not a streams group' : 'not found'}.`,
    );
  }
  if (!group.members.has(memberId)) return respondWith(context, unknownMemberError(groupId, memberId));
  const currentEpoch = group.topology?.epoch ?? -1;
  if (topologyEpoch !== currentEpoch)
    return reject(
      'INVALID_REQUEST',
      `Topology epoch ${topologyEpoch} does not match the group's current topology epoch ${currentEpoch}.`,
    );
  const description = toStoredDescription(request.topologyDescription);
  if (isGroupError(description)) return respondWith(context, description);
  if (!state.hasMemoryFor(state.streamsGroups.growthTo({ ...group, description })))
    return reject(
      'STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED',
      `Cannot store the topology description of group '${groupId}' (about ${description.bytes} bytes): the group coordinator has reached its memory limit.`,
    );
  return {
    ...respondWith(context, undefined),
    changes: [
      { kind: 'streams', groupId, timers: [], nowMs: context.monotonicMs, transient: { description } },
    ],
  };
}

const allNodes = ({ subtopologies, globalStores }: TopologyDescription): TopologyDescriptionNode[] => [
  ...subtopologies.flatMap(({ nodes }) => nodes),
  ...globalStores.flatMap(({ source, processor }) => [source, processor]),
];

/**
 * Returns every topic that a description names, including sink topics and the source topics of global stores.
 */
export const describedTopics = (description: TopologyDescription): string[] =>
  allNodes(description).flatMap(({ sourceTopics, sinkTopic }) =>
    sinkTopic === null ? sourceTopics : [...sourceTopics, sinkTopic],
  );

function isTooLarge({ subtopologies, globalStores }: TopologyDescription): boolean {
  let remaining = MAX_ELEMENTS - subtopologies.length;
  const fits = ({ sourceTopics, stores, successors }: TopologyDescriptionNode): boolean =>
    (remaining -= 1 + sourceTopics.length + stores.length + successors.length) >= 0;
  return !(
    remaining >= 0 &&
    subtopologies.every(({ nodes }) => nodes.every(fits)) &&
    globalStores.every(({ source, processor }) => fits(source) && fits(processor))
  );
}

function toStoredDescription(uploaded: TopologyDescription): StoredDescription | GroupError {
  if (isTooLarge(uploaded))
    return groupError(
      'STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED',
      'The topology description is too large: its nodes and their topic, store and successor names ' +
        `exceed the combined limit of ${MAX_ELEMENTS}.`,
    );
  const invalidNode = allNodes(uploaded).find(
    ({ nodeType }) => nodeType < NodeType.SOURCE || nodeType > NodeType.SINK,
  );
  if (invalidNode !== undefined)
    return groupError('INVALID_REQUEST', `Unknown topology node type: ${invalidNode.nodeType}`);
  const { subtopologies, globalStores } = uploaded;
  if (
    globalStores.some(
      ({ source, processor }) =>
        source.nodeType !== NodeType.SOURCE || processor.nodeType !== NodeType.PROCESSOR,
    )
  )
    return groupError('INVALID_REQUEST', 'Global store must be composed of a source and a processor node.');
  const value = {
    subtopologies: subtopologies.map(({ subtopologyId, nodes }) => ({
      subtopologyId,
      nodes: nodes.map(normalizeNode),
    })),
    globalStores: globalStores.map(({ source, processor }) => ({
      source: normalizeNode(source),
      processor: normalizeNode(processor),
    })),
  };
  let bytes = 0;
  for (const { subtopologyId } of subtopologies) bytes += NODE_BYTES + 2 * subtopologyId.length;
  for (const { name, sinkTopic, sourceTopics, stores, successors } of allNodes(value)) {
    bytes += NODE_BYTES;
    for (const text of [name, sinkTopic ?? '', ...sourceTopics, ...stores, ...successors])
      bytes += STRING_BYTES + 2 * text.length;
  }
  return { value, bytes };
}

/** Drops duplicate names and the fields that do not apply to the node's type, as Kafka does. */
const normalizeNode = (node: TopologyDescriptionNode): TopologyDescriptionNode => ({
  name: node.name,
  nodeType: node.nodeType,
  sourceTopics: node.nodeType === NodeType.SOURCE ? [...new Set(node.sourceTopics)] : [],
  sinkTopic: node.nodeType === NodeType.SINK ? node.sinkTopic : null,
  stores: node.nodeType === NodeType.PROCESSOR ? [...new Set(node.stores)] : [],
  successors: [...new Set(node.successors)],
});
