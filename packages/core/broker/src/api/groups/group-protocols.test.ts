import assert from 'node:assert/strict';
import test from 'node:test';
import { errorName } from '@moldau/protocol';
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import {
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
} from '@moldau/protocol/messages/delete-share-group-offsets';
import {
  shareGroupDescribeRequest,
  shareGroupDescribeResponse,
} from '@moldau/protocol/messages/share-group-describe';
import {
  streamsGroupHeartbeatRequest,
  streamsGroupHeartbeatResponse,
} from '@moldau/protocol/messages/streams-group-heartbeat';
import { updateFeaturesRequest, updateFeaturesResponse } from '@moldau/protocol/messages/update-features';
import { UpgradeType } from '../../metadata/controller/update-features.ts';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { createTopic } from '../../../test-support/requests/topics.ts';
import { ShareMember } from '../../../test-support/requests/share.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

const PROTOCOLS = 'group.coordinator.rebalance.protocols';
const MEMBER = { groupId: 'g', memberId: 'm', memberEpoch: 1 };

function assertUnsupported(...responses: readonly ({ readonly errorCode: number } | undefined)[]): void {
  for (const response of responses) assert.equal(errorName(response?.errorCode ?? 0), 'UNSUPPORTED_VERSION');
}

test('returns UNSUPPORTED_VERSION for protocols that the broker config omits', () =>
  simulate({ config: [`${PROTOCOLS}=classic`] }, async (cluster) => {
    const client = await cluster.connect();
    assertUnsupported(
      await sendRequest(client, consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse, MEMBER),
      await sendRequest(client, streamsGroupHeartbeatRequest, streamsGroupHeartbeatResponse, MEMBER),
    );
  }));

test('rejects a config that disables the classic protocol', () => {
  assert.match(parseBrokerConfig('', [`${PROTOCOLS}=consumer`]).errors.join(), /must include 'classic'/);
});

test('returns UNSUPPORTED_VERSION for the share APIs when share.version is 0', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'jobs');
    await sendRequest(client, updateFeaturesRequest, updateFeaturesResponse, {
      featureUpdates: [
        { feature: 'share.version', maxVersionLevel: 0, upgradeType: UpgradeType.SAFE_DOWNGRADE },
      ],
    });
    const member = await ShareMember.create(client, 'jobs');
    assertUnsupported(
      await member.fetch(),
      await member.acknowledge([]),
      (await sendRequest(client, shareGroupDescribeRequest, shareGroupDescribeResponse, { groupIds: ['g'] }))
        .groups[0],
      await sendRequest(client, deleteShareGroupOffsetsRequest, deleteShareGroupOffsetsResponse, {
        groupId: 'g',
      }),
    );
  }));
