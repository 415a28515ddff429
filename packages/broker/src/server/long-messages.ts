// Incremental decoding and encoding of messages with very many array elements. The incremental codecs are
// loaded on first use.
import type { Codec, Reader, Writer } from '@moldau/protocol';
import { APIS_IN_STEPS } from '@moldau/protocol/generated/apis-in-steps.ts';
import { inMessage } from '@moldau/protocol/protocol-error.ts';
import type { Services } from '../handlers/services.ts';

interface Done<Result> {
  readonly result: Result;
  /** Excludes time spent yielding to other tasks. */
  readonly workedMs: number;
}

/**
 * Decodes the request at the reader's position.
 *
 * @throws DecodeError
 */
export async function readInSteps(
  codec: Codec<unknown>,
  reader: Reader,
  version: number,
  services: Services,
  owner: object,
): Promise<Done<unknown>> {
  const inSteps = await APIS_IN_STEPS[codec.apiKey]?.();
  // An API without arrays has no incremental codec. Its normal codec rejects the oversized input.
  if (inSteps?.readRequest === undefined) return { result: codec.decode(reader, version), workedMs: 0 };
  try {
    return await inTurns(inSteps.readRequest(reader, version), services, owner);
  } catch (error) {
    throw inMessage(error, codec.name, version);
  }
}

/**
 * Appends the response to the writer and returns the processing time in ms.
 *
 * @throws EncodeError
 */
export async function writeInSteps(
  codec: Codec<unknown>,
  writer: Writer,
  message: unknown,
  version: number,
  services: Services,
  owner: object,
): Promise<number> {
  const inSteps = await APIS_IN_STEPS[codec.apiKey]?.();
  if (inSteps?.writeResponse === undefined) {
    codec.encode(writer, message, version);
    return 0;
  }
  try {
    const steps = inSteps.writeResponse(writer, message as never, version);
    return (await inTurns(steps, services, owner)).workedMs;
  } catch (error) {
    throw inMessage(error, codec.name, version);
  }
}

async function inTurns<Result>(
  steps: Generator<undefined, Result>,
  { turns, clock }: Services,
  owner: object,
): Promise<Done<Result>> {
  let workedMs = 0;
  let sinceMs = clock.monotonic();
  for (;;) {
    const step = steps.next();
    if (step.done === true) return { result: step.value, workedMs: workedMs + clock.monotonic() - sinceMs };
    const pause = turns.pause(owner);
    if (pause === undefined) continue;
    workedMs += clock.monotonic() - sinceMs;
    await pause;
    sinceMs = clock.monotonic();
  }
}
