// Sends many requests and never reads a response. The broker must apply backpressure instead of buffering
// responses.
import type { Attack } from '../attack.ts';
import { RawConnection } from '../wire.ts';

/** Metadata v1 for all topics. */
const METADATA_REQUEST = Buffer.from([0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0xff, 0xff, 0xff, 0xff]);
const METADATA_REQUESTS = Buffer.concat(Array.from({ length: 2000 }, () => METADATA_REQUEST));

export const nonReadingClient: Attack = {
  name: 'non-reading client',
  async run(target, random) {
    using connection = await RawConnection.open(target.host, target.port);
    if (connection === undefined) return;
    connection.stopReading();
    const end = performance.now() + 500 + random(500);
    // A write completes only when the kernel accepts the bytes, which never happens once the broker stops
    // reading.
    const timeout = new Promise<'timeout'>((resolve) => setTimeout(() => resolve('timeout'), 1000));
    while (performance.now() < end && !connection.ended) {
      const sent = await Promise.race([connection.send(METADATA_REQUESTS), timeout]);
      if (sent === 'timeout') break;
      target.count('requests from non-reading clients', 2000);
    }
  },
};
