// Does what `moldau takeover` does on a node that is no standby.

import assert from 'node:assert/strict';
import type { Kafka } from '@moldau/client';
import { newTakeOverRequest, takeOverRequest, takeOverResponse } from '@moldau/protocol/messages/take-over';

export async function takeOver({ cluster }: Kafka): Promise<void> {
  const api = { request: takeOverRequest, response: takeOverResponse };
  const { message } = await cluster.request('any', api, newTakeOverRequest());
  assert.equal(message.errorCode, 0, message.errorMessage ?? '');
}
