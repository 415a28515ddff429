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
} from '@moldau/protocol/generated/consumer-group-describe.ts';
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '@moldau/protocol/generated/consumer-group-heartbeat.ts';
import { heartbeatRequest, heartbeatResponse } from '@moldau/protocol/generated/heartbeat.ts';
import { joinGroupRequest, joinGroupResponse } from '@moldau/protocol/generated/join-group.ts';
import { leaveGroupRequest, leaveGroupResponse } from '@moldau/protocol/generated/leave-group.ts';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/generated/offset-commit.ts';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/generated/offset-fetch.ts';
import { syncGroupRequest, syncGroupResponse } from '@moldau/protocol/generated/sync-group.ts';
import { asksOf } from '../../story-client.ts';
import { tellMemberStories } from '../kafka-member-stories.ts';
import { CONSUMER_SCENARIOS } from './consumer-scenarios.ts';
import { ConsumerTranscript, type AnyConsumerCoordinator } from './consumer-transcript.ts';

const [address = '127.0.0.1:9092', part = ''] = process.argv.slice(2);
const over = asksOf(address);
const coordinator: AnyConsumerCoordinator = {
  consumerGroupHeartbeat: over(consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse),
  consumerGroupDescribe: over(consumerGroupDescribeRequest, consumerGroupDescribeResponse),
  offsetCommit: over(offsetCommitRequest, offsetCommitResponse),
  offsetFetch: over(offsetFetchRequest, offsetFetchResponse),
  joinGroup: over(joinGroupRequest, joinGroupResponse),
  syncGroup: over(syncGroupRequest, syncGroupResponse),
  heartbeat: over(heartbeatRequest, heartbeatResponse),
  leaveGroup: over(leaveGroupRequest, leaveGroupResponse),
};
await tellMemberStories(
  over,
  coordinator,
  { scenarios: CONSUMER_SCENARIOS, part },
  (stage, groupId) => new ConsumerTranscript(stage, groupId),
);
