// Runs the streams group scenarios against a real broker:
//
//   node kafka-streams-scenarios.ts HOST:PORT [name filter]
//
// The broker's config must be STREAMS_SCENARIO_CONFIG with all durations multiplied by five:
//
//   group.streams.min.session.timeout.ms=1 group.streams.session.timeout.ms=7500
//   group.streams.min.heartbeat.interval.ms=1 group.streams.heartbeat.interval.ms=2500
//   group.streams.assignment.interval.ms=0 group.streams.initial.rebalance.delay.ms=0
//   group.streams.num.standby.replicas=1
//   group.streams.topology.description.plugin.class=
//     org.apache.kafka.server.streams.InMemoryTopologyDescriptionPlugin
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import {
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
} from '@moldau/protocol/messages/streams-group-describe';
import {
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import {
  streamsGroupTopologyDescriptionUpdateRequest,
  streamsGroupTopologyDescriptionUpdateResponse,
} from '@moldau/protocol/messages/streams-group-topology-description-update';
import { createSenderFactory } from '../scenario-client.ts';
import { runScenariosOnBroker } from './kafka-scenario-runner.ts';
import { STREAMS_SCENARIOS } from './streams-scenarios.ts';
import { StreamsTranscript, type StreamsGroupApi } from './streams-transcript.ts';

/** How long to wait for Kafka to create internal topics. */
const IDLE_MS = 200;

const [address = '127.0.0.1:9092', filter = ''] = process.argv.slice(2);
const senderFor = createSenderFactory(address);
const coordinator: StreamsGroupApi = {
  streamsGroupHeartbeat: senderFor(streamsGroupHeartbeatRequest, streamsGroupHeartbeatResponse),
  streamsGroupDescribe: senderFor(streamsGroupDescribeRequest, streamsGroupDescribeResponse),
  streamsGroupTopologyDescriptionUpdate: senderFor(
    streamsGroupTopologyDescriptionUpdateRequest,
    streamsGroupTopologyDescriptionUpdateResponse,
  ),
  offsetCommit: senderFor(offsetCommitRequest, offsetCommitResponse),
  offsetFetch: senderFor(offsetFetchRequest, offsetFetchResponse),
};
await runScenariosOnBroker(
  senderFor,
  coordinator,
  { scenarios: STREAMS_SCENARIOS, filter, idleMs: IDLE_MS },
  (env, groupId) => new StreamsTranscript(env, groupId),
);
