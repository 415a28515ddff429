// Incremental decoding and encoding of messages with very many array elements. The incremental codecs are
// loaded on first use.
import type { Codec, Reader, Writer } from '@moldau/protocol';
import { APIS_IN_STEPS } from '@moldau/protocol/generated/apis-in-steps.ts';
import { withMessageName } from '@moldau/protocol/protocol-error.ts';
import type { Services } from '../handlers/services.ts';

interface TimedResult<Result> {
  readonly result: Result;
  /** Excludes time spent yielding to other tasks. */
  readonly workedMs: number;
}

/**
 * Decodes the request at the reader's position.
 *
 * @throws DecodeError
 */
export async function decodeIncrementally(
  codec: Codec<unknown>,
  reader: Reader,
  version: number,
  services: Services,
  owner: object,
): Promise<TimedResult<unknown>> {
  const incremental = await APIS_IN_STEPS[codec.apiKey]?.();
  // An API without arrays has no incremental codec. Its normal codec rejects the oversized input.
  if (incremental?.readRequest === undefined) return { result: codec.decode(reader, version), workedMs: 0 };
  try {
    return await runTimeSliced(incremental.readRequest(reader, version), services, owner);
  } catch (error) {
    throw withMessageName(error, codec.name, version);
  }
}

/**
 * Appends the response to the writer and returns the processing time in ms.
 *
 * @throws EncodeError
 */
export async function encodeIncrementally(
  codec: Codec<unknown>,
  writer: Writer,
  message: unknown,
  version: number,
  services: Services,
  owner: object,
): Promise<number> {
  const incremental = await APIS_IN_STEPS[codec.apiKey]?.();
  if (incremental?.writeResponse === undefined) {
    codec.encode(writer, message, version);
    return 0;
  }
  try {
    const steps = incremental.writeResponse(writer, message as never, version);
    return (await runTimeSliced(steps, services, owner)).workedMs;
  } catch (error) {
    throw withMessageName(error, codec.name, version);
  }
}

async function runTimeSliced<Result>(
  steps: Generator<undefined, Result>,
  { scheduler, clock }: Services,
  owner: object,
): Promise<TimedResult<Result>> {
  let workedMs = 0;
  let sinceMs = clock.monotonic();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return { result: step.value, workedMs: workedMs + clock.monotonic() - sinceMs };
    const yielded = scheduler.yieldIfNeeded(owner);
    if (yielded === undefined) continue;
    workedMs += clock.monotonic() - sinceMs;
    await yielded;
    sinceMs = clock.monotonic();
  }
}
