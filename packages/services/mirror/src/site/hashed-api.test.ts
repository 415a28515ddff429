import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Reader } from '@moldau/protocol';
import { offsetFetchRequest, offsetFetchResponse } from '@moldau/protocol/messages/offset-fetch';
import { hashedApi } from './hashed-api.ts';

function decode(throttleTimeMs: number, errorCode: number, known?: string) {
  const { response } = hashedApi({ request: offsetFetchRequest, response: offsetFetchResponse }, known);
  return response.decode(new Reader(Uint8Array.of(0, 0, 0, throttleTimeMs, 0, 0, 0, 0, 0, errorCode)), 3);
}

test('decodes a response only if it has changed or is throttled', () => {
  const { hash } = decode(0, 0);
  assert.deepEqual(decode(0, 0, hash), { hash });
  assert.equal(decode(0, 16, hash).message?.errorCode, 16);
  assert.equal(decode(5, 0, decode(5, 0).hash).throttleTimeMs, 5);
});
