// One request of the comparison, and the state that is carried from one response to later requests.
import type { StructValue } from '@moldau/protocol/test-support';

/** Server-specific values from earlier responses, such as IDs, that later requests need. */
export interface RunState {
  /** A suffix for topic and group names. */
  readonly run: string;
  topicId: Uint8Array;
  /** ID of the topic that the share group reads. */
  shareTopicId: Uint8Array;
  /** Epoch of the share group's member. */
  memberEpoch: number;
  producerId: number;
  memberId: string;
  generationId: number;
  sessionId: number;
  /** ID of the only broker. */
  brokerId: number;
  /** The broker's log dir. */
  logDir: string;
  /** Producer IDs and epochs, by a name that the steps choose. */
  readonly producers: Map<string, { readonly producerId: number; readonly producerEpoch: number }>;
  /** Log start offset of a partition after DeleteRecords. */
  logStart: number;
  clientInstanceId: Uint8Array;
  subscriptionId: number;
}

export interface Step {
  /** Describes the request. The intended differences refer to steps by this name. */
  readonly name: string;
  /** Kafka's name of the API. */
  readonly api: string;
  /** Default: the highest. */
  readonly version?: number | undefined;
  readonly fields: (state: RunState) => Record<string, unknown>;
  /** Saves values from the response for later steps. */
  readonly save?: (response: StructValue, state: RunState) => void;
  /** Selects the part of the response to compare. Default: all of it. */
  readonly compared?: (response: StructValue) => unknown;
  /** Name of the client that sends the request. Each client has a separate connection. */
  readonly client?: string;
  /** The next step waits for work that continues after the response, such as a metadata change. */
  readonly propagates?: boolean;
  /** The time that passes after this step, so that a timer of the server expires. */
  readonly elapseMs?: number | undefined;
  /** How long to wait for a response that Kafka is known not to send. */
  readonly kafkaTimeoutMs?: number;
}

export function newRunState(): RunState {
  return {
    run: '1',
    topicId: new Uint8Array(16),
    shareTopicId: new Uint8Array(16),
    memberEpoch: 0,
    producerId: -1,
    memberId: '',
    generationId: -1,
    sessionId: 0,
    brokerId: 0,
    logDir: '',
    producers: new Map(),
    logStart: 0,
    clientInstanceId: new Uint8Array(16),
    subscriptionId: 0,
  };
}
