// Builds the frame of a request: length prefix, header and body.
import type { Codec } from './codec.ts';
import { newRequestHeader, requestHeader } from './generated/request-header.ts';
import { requestHeaderVersion } from './header-version.ts';
import { Writer } from './writer.ts';

/** The size of the length prefix of a frame. */
const LENGTH_SIZE = 4;

/**
 * Encodes a request with its length prefix and header into one new buffer. Used for broker-to-broker requests
 * and in tests.
 *
 * @throws EncodeError if `version` cannot represent the message
 */
export function encodeRequestFrame<Request>(
  codec: Codec<Request>,
  message: Request,
  version: number,
  correlationId: number,
  clientId: string,
): Uint8Array {
  const writer = new Writer();
  writer.int32(0, 'length');
  const header = newRequestHeader({
    requestApiKey: codec.apiKey,
    requestApiVersion: version,
    correlationId,
    clientId,
  });
  requestHeader.encode(writer, header, requestHeaderVersion(codec.apiKey, version));
  codec.encode(writer, message, version);
  writer.patchInt32(0, writer.length - LENGTH_SIZE);
  return writer.toBytes();
}
