import assert from 'node:assert/strict';
import { test } from 'node:test';
import { APIS, ApiKey, Writer, requestHeaderVersion } from '@moldau/protocol';
import { newMetadataRequest, metadataRequest } from '@moldau/protocol/messages/metadata';
import { requestHeader } from '@moldau/protocol/messages/request-header';
import { loadCodecs, decodeRequest } from './decode.ts';

test('has codecs for every API that a Kafka broker serves', async () => {
  for (const { key, name, listeners } of APIS.values()) {
    const codecs = await loadCodecs(key);
    if (!listeners.includes('broker')) continue;
    assert.equal(codecs?.request.name, `${name}Request`);
    assert.equal(codecs?.response.name, `${name}Response`);
  }
  assert.equal(await loadCodecs(12_345), undefined);
});

test('names a request to a controller, and says why it is not decoded', async () => {
  const writer = new Writer();
  const header = { requestApiKey: ApiKey.Vote, requestApiVersion: 0, correlationId: 7, clientId: 'raft' };
  requestHeader.encode(writer, header, requestHeaderVersion(ApiKey.Vote, 0));
  const decoded = await decodeRequest(writer.toBytes());
  assert.partialDeepStrictEqual(decoded, { api: 'Vote', clientId: 'raft', message: undefined });
  assert.match(decoded!.problem!, /only a KRaft controller serves this API/);
});

test('decodes a Metadata request', async () => {
  const writer = new Writer();
  const header = {
    requestApiKey: ApiKey.Metadata,
    requestApiVersion: 12,
    correlationId: 7,
    clientId: 'app',
    unknownTaggedFields: [],
  };
  requestHeader.encode(writer, header, requestHeaderVersion(ApiKey.Metadata, 12));
  metadataRequest.encode(writer, newMetadataRequest({ topics: null }), 12);
  const decoded = await decodeRequest(writer.toBytes());
  assert.equal(decoded?.problem, undefined);
  assert.equal(decoded?.api, 'Metadata');
  assert.equal(decoded?.clientId, 'app');
  assert.equal(decoded?.message?.['topics'], null);
});
