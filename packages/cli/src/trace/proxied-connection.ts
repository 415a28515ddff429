// Proxies one client connection to a broker. Frames in both directions are decoded, reported and forwarded in
// order.
//
//   client ──frame──> decode ──> report ──> broker          unchanged
//   client <──frame── rewrite <── decode <── broker         addresses rewritten
//
// Invariants:
// - Bytes keep their order in each direction.
// - Backpressure applies in both directions.
// - Frame size is limited.

import type { Socket } from 'node:net';
import { decodeRequest, decodeResponse, encodeResponse, type DecodedMessage } from './exchange.ts';

/** Kafka's default request size limit is 100 MiB. */
const MAX_FRAME_BYTES = 256 * 1024 * 1024;

export interface ConnectionEvents {
  request(request: DecodedMessage): void;
  /** `ms` is the time since the request was forwarded. */
  response(response: DecodedMessage, ms: number): void;
  /** A frame that is not a Kafka message, such as a token after SaslHandshake v0. */
  opaque(bytes: number, direction: 'request' | 'response'): void;
  /** Rewrites a response before it is forwarded. Returns true if it changed. */
  rewrite(response: DecodedMessage): Promise<boolean>;
}

interface PendingRequest {
  readonly request: DecodedMessage;
  readonly sentAt: number;
}

/**
 * Forwards frames until either side closes. Resolves with the error if the connection did not close cleanly.
 */
export async function proxyConnection(
  client: Socket,
  broker: Socket,
  events: ConnectionEvents,
): Promise<Error | undefined> {
  const pending = new Map<number, PendingRequest>();
  const requests = pump(client, broker, async (frame) => {
    const request = await decodeRequest(frame);
    if (request === undefined) {
      events.opaque(frame.length, 'request');
      return prefixLength(frame);
    }
    // Produce with acks=0 has no response.
    if (request.message?.acks !== 0 || request.api !== 'Produce') {
      pending.set(request.correlationId, { request, sentAt: performance.now() });
    }
    events.request(request);
    return prefixLength(frame);
  });
  const responses = pump(broker, client, async (frame) => {
    const correlationId = frame.length < 4 ? -1 : new DataView(frame.buffer, frame.byteOffset).getInt32(0);
    const inFlight = pending.get(correlationId);
    if (inFlight === undefined) {
      events.opaque(frame.length, 'response');
      return prefixLength(frame);
    }
    pending.delete(correlationId);
    const response = await decodeResponse(frame, inFlight.request);
    const changed = response.message !== undefined && (await events.rewrite(response));
    events.response(response, performance.now() - inFlight.sentAt);
    return (changed ? await encodeResponse(response) : undefined) ?? prefixLength(frame);
  });
  const [requestError, responseError] = await Promise.all([requests, responses]);
  return requestError ?? responseError;
}

async function pump(
  from: Socket,
  to: Socket,
  transform: (frame: Uint8Array) => Promise<Uint8Array>,
): Promise<Error | undefined> {
  let failure: Error | undefined;
  try {
    for await (const frame of readFrames(from)) {
      const bytes = await transform(frame);
      if (to.destroyed) break;
      if (!to.write(bytes)) await waitForDrain(to);
    }
  } catch (error) {
    failure = error as Error;
  }
  to.end();
  return failure;
}

function waitForDrain(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      socket.off('drain', finish);
      socket.off('close', finish);
      resolve();
    };
    socket.once('drain', finish);
    socket.once('close', finish);
  });
}

/** Splits a stream into frames, without their length prefixes. */
export async function* readFrames(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
  let chunks: Uint8Array[] = [];
  let buffered = 0;
  let needed = 4;
  for await (const chunk of source) {
    chunks.push(chunk);
    buffered += chunk.length;
    if (buffered < needed) continue;
    let bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    while (bytes.length >= 4) {
      const size = new DataView(bytes.buffer, bytes.byteOffset).getInt32(0);
      if (size < 0 || size > MAX_FRAME_BYTES) {
        throw new Error(`invalid frame size ${size}: the peer is not using the Kafka protocol (TLS or HTTP?)`);
      }
      needed = size + 4;
      if (bytes.length < needed) break;
      yield bytes.subarray(4, needed);
      bytes = bytes.subarray(needed);
      needed = 4;
    }
    chunks = bytes.length === 0 ? [] : [bytes];
    buffered = bytes.length;
  }
}

function prefixLength(frame: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(frame.length + 4);
  new DataView(bytes.buffer).setInt32(0, frame.length);
  bytes.set(frame, 4);
  return bytes;
}
