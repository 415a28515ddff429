// Checks that the broker is responsive.
import { Reader } from '@moldau/protocol';
import { apiVersionsResponse } from '@moldau/protocol/messages/api-versions';
import { RawConnection } from '../../harness/raw-connection.ts';

/** ApiVersions v0 with correlation ID 9 and a null client ID. */
const API_VERSIONS_REQUEST = Buffer.from([0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 9, 0xff, 0xff]);

export interface ProbeResult {
  readonly ms: number;
  readonly apis: { readonly apiKey: number; readonly minVersion: number; readonly maxVersion: number }[];
}

/**
 * Sends ApiVersions on a new connection.
 *
 * Rejects if the connection fails, or if no valid response arrives within `timeoutMs`.
 */
export async function probe(host: string, port: number, timeoutMs: number): Promise<ProbeResult> {
  const started = performance.now();
  using connection = await RawConnection.open(port, host);
  if (connection.closed) throw new Error('the connection was refused');
  await connection.send(API_VERSIONS_REQUEST);
  const response = await connection.read(timeoutMs);
  if (response.kind === 'closed') throw new Error('the connection was closed');
  if (response.kind === 'timeout') throw new Error(`no response within ${timeoutMs} ms`);
  const reader = new Reader(response.bytes);
  if (reader.int32('correlationId') !== 9) throw new Error('wrong correlation ID');
  const { apiKeys } = apiVersionsResponse.decode(reader, 0);
  return { ms: performance.now() - started, apis: apiKeys };
}
