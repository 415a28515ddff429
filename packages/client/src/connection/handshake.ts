// Negotiates API versions on a new connection (ApiVersions, KIP-511).
//
//   ApiVersions v5 ──response──> done
//       |  UNSUPPORTED_VERSION with a v0 body ──> retry with the highest version that it lists
//       |  the broker closes the connection ──> reconnect with v3, then v0 (connect.ts)
//
// Invariants: no other request is sent before the response arrives.

import { ApiKey, ErrorCode, type Codec, type Reader } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
  type ApiVersionsResponse,
} from '@moldau/protocol/generated/api-versions.ts';

import { brokerError } from '../errors/kafka-error.ts';
import { BrokerVersions } from './broker-versions.ts';
import { CLIENT_SOFTWARE_NAME, CLIENT_SOFTWARE_VERSION } from './client-software.ts';
import { sendControlRequest } from './exchange.ts';
import type { KafkaConnection } from './kafka-connection.ts';

/** Decodes an UNSUPPORTED_VERSION response as version 0. All versions start with the error code. */
const apiVersionsResponseCodec: Codec<ApiVersionsResponse> = {
  ...apiVersionsResponse,
  decode(reader: Reader, version: number): ApiVersionsResponse {
    const start = reader.position;
    const errorCode = reader.int16('errorCode');
    reader.position = start;
    return apiVersionsResponse.decode(reader, errorCode === ErrorCode.UNSUPPORTED_VERSION ? 0 : version);
  },
};

/** The broker that the client's metadata locates at an address (KIP-1242). */
export interface ExpectedBroker {
  readonly clusterId: string;
  readonly nodeId: number;
}

/**
 * Requests the broker's API versions, first in `version`.
 * @param expected Kafka 4.4 and later reject the handshake if they are not this broker
 * @throws KafkaError REBOOTSTRAP_REQUIRED (retriable) if another broker listens at the address
 */
export async function negotiate(
  connection: KafkaConnection,
  version: number,
  expected: ExpectedBroker | undefined,
): Promise<BrokerVersions> {
  const message = newApiVersionsRequest({
    ...expected,
    clientSoftwareName: CLIENT_SOFTWARE_NAME,
    clientSoftwareVersion: CLIENT_SOFTWARE_VERSION,
  });
  const send = (inVersion: number): Promise<ApiVersionsResponse> =>
    sendControlRequest(connection, apiVersionsRequest, apiVersionsResponseCodec, message, inVersion);
  let response = await send(version);
  if (response.errorCode === ErrorCode.UNSUPPORTED_VERSION) {
    const supported = response.apiKeys.find(({ apiKey }) => apiKey === ApiKey.ApiVersions);
    response = await send(supported === undefined ? 0 : Math.min(supported.maxVersion, apiVersionsRequest.highestVersion));
  }
  if (response.errorCode === ErrorCode.REBOOTSTRAP_REQUIRED && expected !== undefined)
    throw brokerError(response.errorCode, {
      message: `the broker at this address is not broker ${expected.nodeId} of cluster ${expected.clusterId}`,
      broker: connection.name,
      retriable: true,
      hint: 'The client reloads its metadata. If the error persists, check advertised.listeners and any proxy.',
    });
  if (response.errorCode !== 0) throw brokerError(response.errorCode, { broker: connection.name });
  return new BrokerVersions(response);
}
