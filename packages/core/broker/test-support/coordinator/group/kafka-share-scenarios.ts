// Runs the share group scenarios against a real broker:
//
//   node kafka-share-scenarios.ts HOST:PORT [name filter]
//
// The broker's config must be SHARE_SCENARIO_CONFIG multiplied by five:
//
//   group.share.min.session.timeout.ms=1 group.share.session.timeout.ms=7500
//   group.share.min.heartbeat.interval.ms=1 group.share.heartbeat.interval.ms=2500
//   group.share.assignment.interval.ms=0
import { setTimeout as sleep } from 'node:timers/promises';
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/alter-share-group-offsets';
import {
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/delete-share-group-offsets';
import { offsetCommitRequest, offsetCommitResponse } from '@moldau/protocol/messages/offset-commit';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import {
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
} from '@moldau/protocol/messages/share-group-describe';
import {
  newShareGroupHeartbeatRequest,
  shareGroupHeartbeatRequest,
  shareGroupHeartbeatResponse,
} from '@moldau/protocol/messages/share-group-heartbeat';
import { createSenderFactory } from '../scenario-client.ts';
import { findCoordinator, runScenariosOnBroker } from './kafka-scenario-runner.ts';
import { SHARE_SCENARIOS } from './share-scenarios.ts';
import { ShareTranscript, type ShareGroupApi } from './share-transcript.ts';

/** How long to wait for the share coordinator to initialize a topic. */
const IDLE_MS = 500;

const [address = '127.0.0.1:9092', filter = ''] = process.argv.slice(2);
const senderFor = createSenderFactory(address);
const newest = { apiVersion: 0 };
const alter = senderFor(alterShareGroupOffsetsRequest, alterShareGroupOffsetsResponse);
const deleteOffsets = senderFor(deleteShareGroupOffsetsRequest, deleteShareGroupOffsetsResponse);
const describe = senderFor(shareGroupDescribeRequest, shareGroupDescribeResponse);
const coordinator: ShareGroupApi = {
  shareGroupHeartbeat: senderFor(shareGroupHeartbeatRequest, shareGroupHeartbeatResponse),
  shareGroupDescribe: (request) => describe(request, { apiVersion: 1 }),
  alterShareGroupOffsets: (request) => alter(request, newest),
  deleteShareGroupOffsets: (request) => deleteOffsets(request, newest),
  offsetCommit: senderFor(offsetCommitRequest, offsetCommitResponse),
  offsetFetch: senderFor(offsetFetchRequest, offsetFetchResponse),
};
/** Triggers creation of the share state topic, which would delay the first group by several seconds. */
async function warmUp(): Promise<void> {
  await findCoordinator(senderFor);
  let memberEpoch = 0;
  for (let assignedTopics = 0; assignedTopics === 0; await sleep(IDLE_MS)) {
    const names = { subscribedTopicNames: memberEpoch === 0 ? ['orders', 'payments'] : null };
    const request = newShareGroupHeartbeatRequest({ groupId: 'first', memberId: 'a', memberEpoch, ...names });
    const response = await senderFor(shareGroupHeartbeatRequest, shareGroupHeartbeatResponse)(request, {
      apiVersion: 1,
    });
    memberEpoch = response.memberEpoch;
    assignedTopics = response.assignment?.topicPartitions.length ?? 0;
  }
}

await warmUp();
await runScenariosOnBroker(
  senderFor,
  coordinator,
  { scenarios: SHARE_SCENARIOS, filter, idleMs: IDLE_MS },
  (env, groupId) => new ShareTranscript(env, groupId),
);
