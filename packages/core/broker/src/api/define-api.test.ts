import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { listGroupsRequest, listGroupsResponse } from '@moldau/protocol/messages/list-groups';
import { updateFeaturesRequest, updateFeaturesResponse } from '@moldau/protocol/messages/update-features';
import { sendRequest } from '../../test-support/requests/send-request.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';
import { MAX_UNCHUNKED_ELEMENTS } from './define-api.ts';

test('a request that cannot be chunked is accepted up to the array limit and rejected above it', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    const list = async (length: number) => {
      const statesFilter = Array.from({ length }, () => 'Stable');
      return (await sendRequest(client, listGroupsRequest, listGroupsResponse, { statesFilter })).errorCode;
    };
    assert.equal(await list(MAX_UNCHUNKED_ELEMENTS), ErrorCode.NONE);
    assert.equal(await list(MAX_UNCHUNKED_ELEMENTS + 1), ErrorCode.INVALID_REQUEST);
    const featureUpdates = Array.from({ length: MAX_UNCHUNKED_ELEMENTS + 1 }, () => ({ feature: 'x' }));
    const { errorMessage } = await sendRequest(client, updateFeaturesRequest, updateFeaturesResponse, {
      featureUpdates,
    });
    assert.equal(errorMessage, 'The request has 20001 featureUpdates; the limit is 20000.');
  }));
