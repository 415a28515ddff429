import assert from 'node:assert/strict';
import { test } from 'node:test';

import { EncodeError, NotInVersion, Writer } from '@moldau/protocol';
import { produceRequest, newProduceRequest } from '@moldau/protocol/messages/produce';

import { clientError } from '../errors/kafka-error.ts';
import { connectError, responseDecodingError, requestEncodingError } from './connection-errors.ts';

test('maps a field missing from the version to UNSUPPORTED_BY_BROKER and other encode errors to INVALID_ARGUMENT', () => {
  const message = newProduceRequest({ transactionalId: 'x', acks: 2 ** 20 });
  try {
    produceRequest.encode(new Writer(), message, produceRequest.highestVersion);
    assert.fail('2^20 does not fit an int16');
  } catch (error) {
    assert.ok(error instanceof EncodeError);
    const failure = requestEncodingError(error, 'Produce', '1 at host:9092');
    assert.deepEqual(
      [failure.code, failure.broker, failure.hint],
      ['INVALID_ARGUMENT', '1 at host:9092', undefined],
    );
  }
  const tooOld = requestEncodingError(
    new NotInVersion('field', 'has no place in this version'),
    'Produce',
    '1',
  );
  assert.equal(tooOld.code, 'UNSUPPORTED_BY_BROKER');
  assert.match(tooOld.hint ?? '', /Upgrade the broker/);
});

test('adds the broker to a decode error and keeps an existing hint', () => {
  const plain = responseDecodingError(new RangeError('beyond the end'), '1 at host:9092');
  assert.deepEqual([plain.code, plain.broker], ['PROTOCOL_ERROR', '1 at host:9092']);
  assert.match(plain.message, /cannot decode the broker's response: beyond the end/);
  const known = responseDecodingError(clientError('PROTOCOL_ERROR', 'speaks TLS', { hint: 'Set tls.' }), '2');
  assert.deepEqual([known.broker, known.hint], ['2', 'Set tls.']);
  assert.match(known.message, /speaks TLS/);
});

test('names the client certificate and does not retry if a TLS 1.2 broker rejects the handshake', () => {
  const cause = Object.assign(new Error('alert 40'), { code: 'ERR_SSL_SSL/TLS_ALERT_HANDSHAKE_FAILURE' });
  const { message, retriable } = connectError(cause, { host: 'broker', port: 9093 });
  assert.match(message, /client certificate.*tls: \{ cert, key \}/);
  assert.equal(retriable, false);
});
