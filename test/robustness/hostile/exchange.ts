// Sends one request, reads the response and measures the broker's CPU time. Also checks that the response
// matches the request, can be decoded and contains no UNKNOWN_SERVER_ERROR.
import { Reader, responseHeaderVersion } from '@moldau/protocol';
import { responseHeader } from '@moldau/protocol/messages/response-header';
import { type ApiCodecs, hasUnknownServerError } from '../fuzz/random-request.ts';
import type { AttackHarness, CaseLabel } from './harness.ts';
import type { ReadResult, RawConnection } from '../../harness/raw-connection.ts';

/** Larger responses are not decoded. For those, it is enough that the broker survives. */
const MAX_DECODED_BYTES = 16 * 2 ** 20;
const MAX_ELEMENTS = 20_000_000;

/** The wall-clock timeout, as a multiple of the CPU timeout. */
const WALL_CLOCK_FACTOR = 4;

export interface Cost {
  readonly result: ReadResult['kind'];
  readonly responseBytes: number;
  /** CPU time of the whole broker process, in ms. */
  readonly cpuMs: number;
}

export async function exchange(
  harness: AttackHarness,
  connection: RawConnection,
  api: ApiCodecs,
  label: CaseLabel & { readonly version: number },
  frame: Uint8Array,
  timeoutMs: number,
): Promise<Cost> {
  const before = harness.broker.cpuMs;
  await connection.send(frame);
  const result = await readResponse(harness, connection, timeoutMs);
  const cost = harness.broker.cpuMs - before;
  if (result.kind === 'frame') checkResponse(harness, api, label, frame, result.bytes);
  const responseBytes = result.kind === 'frame' ? result.bytes.length : 0;
  return { result: result.kind, responseBytes, cpuMs: cost };
}

/**
 * Reads the next response. The timeout is in broker CPU time, so that a busy machine does not trigger it.
 * @param timeoutMs broker CPU time in ms
 */
export async function readResponse(
  { broker }: AttackHarness,
  connection: RawConnection,
  timeoutMs: number,
): Promise<ReadResult> {
  const before = broker.cpuMs;
  const deadline = performance.now() + WALL_CLOCK_FACTOR * timeoutMs;
  for (;;) {
    const result = await connection.read(Math.min(timeoutMs, 1000));
    const timedOut = broker.cpuMs - before > timeoutMs || performance.now() > deadline;
    if (result.kind !== 'timeout' || timedOut || !broker.alive) return result;
  }
}

function checkResponse(
  harness: AttackHarness,
  api: ApiCodecs,
  label: CaseLabel & { readonly version: number },
  frame: Uint8Array,
  bytes: Buffer,
): void {
  const reportInvalid = (detail: string): void =>
    harness.findings.add({ ...label, kind: 'invalid response', detail });
  try {
    const reader = new Reader(bytes, 0, bytes.length, MAX_ELEMENTS);
    const { apiKey } = api.request.message;
    const header = responseHeader.decode(reader, responseHeaderVersion(apiKey, label.version));
    if (header.correlationId !== new DataView(frame.buffer, frame.byteOffset).getInt32(8)) {
      return reportInvalid(`correlation id ${header.correlationId}`);
    }
    if (bytes.length > MAX_DECODED_BYTES) return;
    const message = api.response.codec.decode(reader, label.version);
    reader.expectEnd();
    if (hasUnknownServerError(message)) reportInvalid('UNKNOWN_SERVER_ERROR');
  } catch (error) {
    reportInvalid(error instanceof Error ? error.message : String(error));
  }
}
