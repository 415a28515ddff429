// Runs the consumer group scenarios against a real broker:
//
//   node kafka-consumer-scenarios.ts HOST:PORT [name filter]
//
// The broker's config must be CONSUMER_SCENARIO_CONFIG multiplied by five:
//
//   group.consumer.min.session.timeout.ms=1 group.consumer.session.timeout.ms=7500
//   group.consumer.min.heartbeat.interval.ms=1 group.consumer.heartbeat.interval.ms=2500
//   group.consumer.assignment.interval.ms=0 group.initial.rebalance.delay.ms=0
import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
} from '@moldau/protocol/messages/consumer-group-describe';
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/messages/heartbeat';
import { joinGroupRequest, joinGroupResponse } from '@moldau/protocol/messages/join-group';
import { leaveGroupRequest, leaveGroupResponse } from '@moldau/protocol/messages/leave-group';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import { syncGroupRequest, syncGroupResponse } from '@moldau/protocol/messages/sync-group';
import { createSenderFactory } from '../scenario-client.ts';
import { runScenariosOnBroker } from './kafka-scenario-runner.ts';
import { CONSUMER_SCENARIOS } from './consumer-scenarios.ts';
import { ConsumerTranscript, type ConsumerGroupApi } from './consumer-transcript.ts';

const [address = '127.0.0.1:9092', filter = ''] = process.argv.slice(2);
const senderFor = createSenderFactory(address);
const coordinator: ConsumerGroupApi = {
  consumerGroupHeartbeat: senderFor(consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse),
  consumerGroupDescribe: senderFor(consumerGroupDescribeRequest, consumerGroupDescribeResponse),
  offsetCommit: senderFor(offsetCommitRequest, offsetCommitResponse),
  offsetFetch: senderFor(offsetFetchRequest, offsetFetchResponse),
  joinGroup: senderFor(joinGroupRequest, joinGroupResponse),
  syncGroup: senderFor(syncGroupRequest, syncGroupResponse),
  heartbeat: senderFor(heartbeatRequest, heartbeatResponse),
  leaveGroup: senderFor(leaveGroupRequest, leaveGroupResponse),
};
await runScenariosOnBroker(
  senderFor,
  coordinator,
  { scenarios: CONSUMER_SCENARIOS, filter },
  (env, groupId) => new ConsumerTranscript(env, groupId),
);
