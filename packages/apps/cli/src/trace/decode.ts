// Decodes the requests and responses that pass through the trace proxy.
//
// The proxy reports a message that cannot be decoded, and forwards it unchanged. Decoded messages still
// contain secrets. summary.ts masks the fields in SECRET_FIELDS before a message is printed.

import {
  APIS,
  ApiKey,
  Reader,
  Writer,
  requestHeaderVersion,
  responseHeaderVersion,
  type Codec,
} from '@moldau/protocol';
import { API_CODECS } from '@moldau/protocol/messages/api-codecs';
import { requestHeader, type RequestHeader } from '@moldau/protocol/messages/request-header';
import { responseHeader } from '@moldau/protocol/messages/response-header';

/** A decoded request or response. */
export interface DecodedMessage {
  readonly apiKey: number;
  readonly api: string;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  /** The decoded body, or undefined if decoding failed. In that case, `problem` holds the error message. */
  readonly message: Record<string, unknown> | undefined;
  readonly problem: string | undefined;
  /** Frame size in bytes, including the length prefix. */
  readonly bytes: number;
}

interface ApiMessages {
  readonly request: Codec<Record<string, unknown>>;
  readonly response: Codec<Record<string, unknown>>;
}

const NO_CODEC = 'only a KRaft controller serves this API, or Kafka has removed it';

/** Loads the codecs of an API on first use. */
export function loadCodecs(apiKey: number): Promise<ApiMessages | undefined> {
  return (API_CODECS[apiKey]?.() ?? Promise.resolve(undefined)) as Promise<ApiMessages | undefined>;
}

/**
 * Decodes a request frame, given without its length prefix. Returns undefined if the frame is too short or
 * has an unknown API key, as is the case for the raw SASL tokens that follow SaslHandshake v0.
 */
export async function decodeRequest(frame: Uint8Array): Promise<DecodedMessage | undefined> {
  if (frame.length < 8) return undefined;
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  const apiKey = view.getInt16(0);
  const version = view.getInt16(2);
  const api = APIS.get(apiKey);
  if (api === undefined) return undefined;
  const codecs = await loadCodecs(apiKey);
  const reader = new Reader(frame);
  let header: RequestHeader | undefined;
  try {
    header = requestHeader.decode(reader, requestHeaderVersion(apiKey, version));
    if (codecs === undefined) throw new Error(NO_CODEC);
    const message = codecs.request.decode(reader, version);
    return {
      ...getHeaderFields(header),
      api: api.name,
      message,
      problem: undefined,
      bytes: frame.length + 4,
    };
  } catch (error) {
    const fields =
      header === undefined
        ? { apiKey, version, correlationId: view.getInt32(4), clientId: null }
        : getHeaderFields(header);
    return {
      ...fields,
      api: api.name,
      message: undefined,
      problem: (error as Error).message,
      bytes: frame.length + 4,
    };
  }
}

function getHeaderFields(
  header: RequestHeader,
): Pick<DecodedMessage, 'apiKey' | 'version' | 'correlationId' | 'clientId'> {
  const { requestApiKey, requestApiVersion, correlationId, clientId } = header;
  return { apiKey: requestApiKey, version: requestApiVersion, correlationId, clientId };
}

const UNSUPPORTED_VERSION = 35;

/** Decodes the response to `request`. */
export async function decodeResponse(frame: Uint8Array, request: DecodedMessage): Promise<DecodedMessage> {
  const { apiKey, api, correlationId, clientId } = request;
  const codecs = await loadCodecs(apiKey);
  // A broker that does not support the requested version of ApiVersions responds with v0 (KIP-511).
  const view = new DataView(frame.buffer, frame.byteOffset, frame.length);
  const unsupported =
    apiKey === ApiKey.ApiVersions && frame.length >= 6 && view.getInt16(4) === UNSUPPORTED_VERSION;
  const version = unsupported ? 0 : request.version;
  const fields = { apiKey, api, version, correlationId, clientId, bytes: frame.length + 4 };
  try {
    if (codecs === undefined) throw new Error(NO_CODEC);
    const reader = new Reader(frame);
    responseHeader.decode(reader, responseHeaderVersion(apiKey, version));
    return { ...fields, message: codecs.response.decode(reader, version), problem: undefined };
  } catch (error) {
    return { ...fields, message: undefined, problem: (error as Error).message };
  }
}

/**
 * Encodes a response frame, including its length prefix. Returns undefined if the response has no decoded
 * body or its API has no codec.
 */
export async function encodeResponse(response: DecodedMessage): Promise<Uint8Array | undefined> {
  const codecs = await loadCodecs(response.apiKey);
  if (codecs === undefined || response.message === undefined) return undefined;
  const writer = new Writer();
  writer.int32(0, 'length');
  const { apiKey, version, correlationId } = response;
  responseHeader.encode(
    writer,
    { correlationId, unknownTaggedFields: [] },
    responseHeaderVersion(apiKey, version),
  );
  codecs.response.encode(writer, response.message, version);
  writer.patchInt32(0, writer.length - 4);
  return writer.toBytes();
}
