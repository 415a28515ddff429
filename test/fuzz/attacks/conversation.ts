// Sends a sequence of well-formed requests with random content. The broker must return a decodable response
// to each, or close the connection. This attack finds handlers that throw.
import { responseHeaderVersion, Reader, ApiKey } from '@moldau/protocol';
import { responseHeader } from '@moldau/protocol/generated/response-header.ts';
import type { Attack, Target } from '../attack.ts';
import type { RandomRequest } from '../random-request.ts';
import { HANG_MS, RawConnection } from '../wire.ts';

/** APIs whose response may wait for other members until the group's timeouts expire. */
const BLOCKING_APIS: ReadonlySet<number> = new Set([ApiKey.JoinGroup, ApiKey.SyncGroup]);
const UNKNOWN_SERVER_ERROR = -1;

export const conversation: Attack = {
  name: 'conversation',
  async run(target, random) {
    using connection = await RawConnection.open(target.host, target.port);
    if (connection === undefined) return;
    for (let remaining = 1 + random(20); remaining > 0 && !connection.ended; remaining--) {
      const request = target.requests.next();
      await connection.send(request.frame);
      target.count('requests');
      if (BLOCKING_APIS.has(request.apiKey)) return; // disconnect without waiting for the response
      if (request.apiKey === ApiKey.Produce && request.message['acks'] === 0) continue;
      const response = await connection.frame();
      if (response !== undefined) checkResponse(target, request, response);
      else if (!connection.ended) {
        target.findings.add(`no response within ${HANG_MS / 1000} s`, describe(target, request));
        return;
      } else {
        target.count('requests that closed the connection');
        target.notes.add(
          `closed the connection instead of responding to ${label(target, request)} v${request.apiVersion}`,
          describe(target, request),
        );
      }
    }
  },
};

function checkResponse(target: Target, request: RandomRequest, response: Buffer): void {
  target.count('responses');
  const api = target.apis.get(request.apiKey);
  try {
    const reader = new Reader(response);
    const header = responseHeader.decode(reader, responseHeaderVersion(request.apiKey, request.apiVersion));
    if (header.correlationId !== request.correlationId) {
      throw new Error(`correlation id ${header.correlationId} instead of ${request.correlationId}`);
    }
    const message = api?.response.codec.decode(reader, request.apiVersion);
    reader.expectEnd();
    if (hasError(message, UNKNOWN_SERVER_ERROR)) {
      target.findings.add(`UNKNOWN_SERVER_ERROR from ${label(target, request)}`, describe(target, request));
    }
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    target.findings.add(
      `undecodable response to ${label(target, request)}: ${reason}`,
      describe(target, request),
    );
  }
}

/** Returns whether any `errorCode` in the message equals `code`. */
function hasError(value: unknown, code: number): boolean {
  if (Array.isArray(value)) return value.some((item) => hasError(item, code));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return false;
  return Object.entries(value).some(
    ([field, item]) => (field === 'errorCode' && item === code) || hasError(item, code),
  );
}

function label(target: Target, request: RandomRequest): string {
  return target.apis.get(request.apiKey)?.request.message.name ?? `API ${request.apiKey}`;
}

function describe(target: Target, request: RandomRequest): string {
  return `${label(target, request)} v${request.apiVersion}, frame ${request.frame.toString('base64').slice(0, 600)}`;
}
