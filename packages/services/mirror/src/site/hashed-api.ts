// Recognizes a repeated response by the hash of its bytes. A mirror polls large responses that rarely change,
// and decoding them would cause most of its garbage collection.
import { hash } from 'node:crypto';
import type { ApiCodecs } from '@moldau/client/cluster';

interface Hashed<Response> {
  readonly hash: string;
  /** Undefined if the response has the known hash. */
  readonly message?: Response;
  /** The connection reads this field. */
  readonly throttleTimeMs?: number;
}

/** Returns codecs that do not decode a response with the `known` hash. */
export function hashedApi<Request, Response extends { readonly throttleTimeMs: number }>(
  { request, response }: ApiCodecs<Request, Response>,
  known: string | undefined,
): ApiCodecs<Request, Hashed<Response>> {
  return {
    request,
    response: {
      ...response,
      encode: (writer, { message }, version) => response.encode(writer, message!, version),
      decode(reader, version) {
        const current = hash('sha256', reader.bytes.subarray(reader.position, reader.end));
        if (current === known) return { hash: current };
        const message = response.decode(reader, version);
        const { throttleTimeMs } = message;
        // A throttled response never matches, so that each one pauses the connection.
        return { hash: throttleTimeMs > 0 ? `throttled ${current}` : current, message, throttleTimeMs };
      },
    },
  };
}
