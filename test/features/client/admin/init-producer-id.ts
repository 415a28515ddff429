// Registers a transactional ID without a producer. Retries while the coordinator is loading.
import assert from 'node:assert/strict';
import type { OpenCluster } from '@moldau/client/cluster';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import { eventually } from '@moldau/runtime/test-support';

export function initProducerId(cluster: OpenCluster, transactionalId: string, transactionTimeoutMs: number) {
  const api = { request: initProducerIdRequest, response: initProducerIdResponse };
  const request = newInitProducerIdRequest({ transactionalId, transactionTimeoutMs });
  return eventually(async () => {
    const { message } = await cluster.request(
      { coordinator: 'transaction', key: transactionalId },
      api,
      request,
    );
    if (message.errorCode !== 0) cluster.invalidateCoordinator('transaction', transactionalId);
    assert.equal(message.errorCode, 0);
    return message;
  });
}
