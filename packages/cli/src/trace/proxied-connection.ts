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
import { decodeRequest, decodeResponse, encodeResponse, type Decoded } from './exchange.ts';

/** Kafka's default request size limit is 100 MiB. */
const MAX_FRAME_BYTES = 256 * 1024 * 1024;

export interface ConnectionEvents {
  request(request: Decoded): void;
  /** `ms` is the time since the request was forwarded. */
  response(response: Decoded, ms: number): void;
  /** A frame that is not a Kafka message, such as a token after SaslHandshake v0. */
  opaque(bytes: number, direction: 'request' | 'response'): void;
  /** Rewrites a response before it is forwarded. Returns true if it changed. */
  change(response: Decoded): Promise<boolean>;
}

interface Pending {
  readonly request: Decoded;
  readonly at: number;
}

/**
 * Forwards frames until either side closes. Resolves with the error if the connection did not close cleanly.
 */
export async function proxyConnection(
  client: Socket,
  broker: Socket,
  events: ConnectionEvents,
): Promise<Error | undefined> {
  const pending = new Map<number, Pending>();
  const upwards = pump(client, broker, async (frame) => {
    const request = await decodeRequest(frame);
    if (request === undefined) {
      events.opaque(frame.length, 'request');
      return withLength(frame);
    }
    // Produce with acks=0 has no response.
    if (request.message?.acks !== 0 || request.api !== 'Produce') {
      pending.set(request.correlationId, { request, at: performance.now() });
    }
    events.request(request);
    return withLength(frame);
  });
  const downwards = pump(broker, client, async (frame) => {
    const correlationId = frame.length < 4 ? -1 : new DataView(frame.buffer, frame.byteOffset).getInt32(0);
    const waiting = pending.get(correlationId);
    if (waiting === undefined) {
      events.opaque(frame.length, 'response');
      return withLength(frame);
    }
    pending.delete(correlationId);
    const response = await decodeResponse(frame, waiting.request);
    const changed = response.message !== undefined && (await events.change(response));
    events.response(response, performance.now() - waiting.at);
    return (changed ? await encodeResponse(response) : undefined) ?? withLength(frame);
  });
  const [up, down] = await Promise.all([upwards, downwards]);
  return up ?? down;
}

async function pump(
  from: Socket,
  to: Socket,
  frameOf: (frame: Uint8Array) => Promise<Uint8Array>,
): Promise<Error | undefined> {
  let problem: Error | undefined;
  try {
    for await (const frame of frames(from)) {
      const bytes = await frameOf(frame);
      if (to.destroyed) break;
      if (!to.write(bytes)) await drained(to);
    }
  } catch (error) {
    problem = error as Error;
  }
  to.end();
  return problem;
}

function drained(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    const settle = (): void => {
      socket.off('drain', settle);
      socket.off('close', settle);
      resolve();
    };
    socket.once('drain', settle);
    socket.once('close', settle);
  });
}

/** Splits a stream into frames, without their length prefixes. */
export async function* frames(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, void> {
  let chunks: Uint8Array[] = [];
  let gathered = 0;
  let wanted = 4;
  for await (const chunk of source) {
    chunks.push(chunk);
    gathered += chunk.length;
    if (gathered < wanted) continue;
    let bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    while (bytes.length >= 4) {
      const size = new DataView(bytes.buffer, bytes.byteOffset).getInt32(0);
      if (size < 0 || size > MAX_FRAME_BYTES) {
        throw new Error(`invalid frame size ${size}: the peer is not using the Kafka protocol (TLS or HTTP?)`);
      }
      wanted = size + 4;
      if (bytes.length < wanted) break;
      yield bytes.subarray(4, wanted);
      bytes = bytes.subarray(wanted);
      wanted = 4;
    }
    chunks = bytes.length === 0 ? [] : [bytes];
    gathered = bytes.length;
  }
}

function withLength(frame: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(frame.length + 4);
  new DataView(bytes.buffer).setInt32(0, frame.length);
  bytes.set(frame, 4);
  return bytes;
}
