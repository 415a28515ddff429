// Detects when a broker starts serving by sending ApiVersions. An open port is not enough, because a broker
// may accept connections long before it serves them.
//
// The request uses header v1 and body v0. It is hard-coded, so that the probe is cheap and independent of the
// code being measured:
//
//   size int32 | api key int16 = 18 | api version int16 = 0 | correlation id int32 | client id length int16 =
//   -1
import { connect } from 'node:net';

const API_VERSIONS_REQUEST = Buffer.from('0000000a0012000000000001ffff', 'hex');
const RETRY_MS = 2;
const RESPONSE_TIMEOUT_MS = 1_000;

/** Returns true if the broker responded to ApiVersions without an error. */
function probeOnce(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, noDelay: true });
    const end = (responded: boolean) => {
      clearTimeout(timer);
      socket.destroy();
      resolve(responded);
    };
    const timer = setTimeout(() => end(false), RESPONSE_TIMEOUT_MS);
    let received = Buffer.alloc(0);
    socket.on('connect', () => socket.write(API_VERSIONS_REQUEST));
    socket.on('data', (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      // size int32 | correlation id int32 | error code int16
      if (received.length >= 10) end(received.readInt32BE(4) === 1 && received.readInt16BE(8) === 0);
    });
    socket.on('error', () => end(false));
    socket.on('close', () => end(false));
  });
}

/**
 * Resolves to the `performance.now()` time of the first response, or to undefined if there is none before the
 * deadline.
 */
export async function firstResponse(
  host: string,
  port: number,
  deadline: number,
  stopped: () => boolean,
): Promise<number | undefined> {
  while (performance.now() < deadline && !stopped()) {
    if (await probeOnce(host, port)) return performance.now();
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
  return undefined;
}
