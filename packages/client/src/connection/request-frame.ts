// Encodes a request frame: length, header and body. Record batches are referenced as separate chunks, not
// copied.

import { requestHeaderVersion, Writer, type Codec } from '@moldau/protocol';

const LENGTH_PREFIX_BYTES = 4;

/** An encoded frame. `bytes` includes the length prefix. */
export interface RequestFrame {
  readonly chunks: Uint8Array[];
  readonly bytes: number;
}

/** @throws EncodeError if the message cannot be encoded in `version` */
export function encodeRequestFrame(
  codec: Codec<unknown>,
  message: unknown,
  version: number,
  correlationId: number,
  clientId: string,
): RequestFrame {
  const writer = new Writer();
  writer.int32(0, 'length');
  writer.int16(codec.apiKey, 'requestApiKey');
  writer.int16(version, 'requestApiVersion');
  writer.int32(correlationId, 'correlationId');
  writer.nullableString(clientId, 'clientId');
  if (requestHeaderVersion(codec.apiKey, version) >= 2) writer.unknownTags(undefined);
  codec.encode(writer, message, version);
  const bytes = writer.length;
  writer.patchInt32(0, bytes - LENGTH_PREFIX_BYTES);
  return { chunks: writer.finish(), bytes };
}
