// Sends one request, reads the response and measures the broker's CPU time. Also checks that the response
// matches the request, can be decoded and contains no UNKNOWN_SERVER_ERROR.
import { Reader, responseHeaderVersion } from '@moldau/protocol';
import { responseHeader } from '@moldau/protocol/generated/response-header.ts';
import type { ApiCodecs } from '../fuzz/random-request.ts';
import type { Arena, Deed } from './arena.ts';
import type { Answer, Connection } from './connection.ts';
import { processorMs } from './process-figures.ts';

const UNKNOWN_SERVER_ERROR = -1;
/** Larger responses are not decoded. For those, it is enough that the broker survives. */
const DECODED_BYTES = 16 * 2 ** 20;
const MAX_ELEMENTS = 20_000_000;

/** The wall-clock timeout, as a multiple of the CPU timeout. */
const MOST_CLOCK = 4;

export interface Cost {
  readonly answer: Answer['kind'];
  readonly answerBytes: number;
  /** CPU time of the whole broker process, in ms. */
  readonly processorMs: number;
}

/**
 * Reads the next response. The timeout is in broker CPU time, so that a busy machine does not trigger it.
 * @param timeoutMs broker CPU time in ms
 */
export async function patientAnswer(
  { broker }: Arena,
  connection: Connection,
  patienceMs: number,
): Promise<Answer> {
  const before = processorMs(broker.pid);
  const end = performance.now() + MOST_CLOCK * patienceMs;
  for (;;) {
    const answer = await connection.answer(Math.min(patienceMs, 1000));
    const over = processorMs(broker.pid) - before > patienceMs || performance.now() > end;
    if (answer.kind !== 'silent' || over || !broker.alive) return answer;
  }
}

export async function exchange(
  arena: Arena,
  connection: Connection,
  api: ApiCodecs,
  deed: Deed & { readonly version: number },
  frame: Uint8Array,
  patienceMs: number,
): Promise<Cost> {
  const before = processorMs(arena.broker.pid);
  await connection.send(frame);
  const answer = await patientAnswer(arena, connection, patienceMs);
  const cost = processorMs(arena.broker.pid) - before;
  if (answer.kind === 'frame') checkAnswer(arena, api, deed, frame, answer.bytes);
  const answerBytes = answer.kind === 'frame' ? answer.bytes.length : 0;
  return { answer: answer.kind, answerBytes, processorMs: cost };
}

function checkAnswer(
  arena: Arena,
  api: ApiCodecs,
  deed: Deed & { readonly version: number },
  frame: Uint8Array,
  bytes: Buffer,
): void {
  const wrong = (figure: string): void => arena.findings.add({ ...deed, kind: 'invalid response', figure });
  try {
    const reader = new Reader(bytes, 0, bytes.length, MAX_ELEMENTS);
    const { apiKey } = api.request.message;
    const header = responseHeader.decode(reader, responseHeaderVersion(apiKey, deed.version));
    if (header.correlationId !== new DataView(frame.buffer, frame.byteOffset).getInt32(8)) {
      return wrong(`correlation id ${header.correlationId}`);
    }
    if (bytes.length > DECODED_BYTES) return;
    const message = api.response.codec.decode(reader, deed.version);
    reader.expectEnd();
    if (hasError(message, UNKNOWN_SERVER_ERROR)) wrong('UNKNOWN_SERVER_ERROR');
  } catch (error) {
    wrong(error instanceof Error ? error.message : String(error));
  }
}

function hasError(value: unknown, code: number): boolean {
  if (Array.isArray(value)) return value.some((item) => hasError(item, code));
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return false;
  return Object.entries(value).some(
    ([field, item]) => (field === 'errorCode' && item === code) || hasError(item, code),
  );
}
