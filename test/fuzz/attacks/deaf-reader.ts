// Sends many requests and never reads a response. The broker must apply backpressure instead of buffering
// responses.
import type { Attack } from '../attack.ts';
import { Wire } from '../wire.ts';

/** Metadata v1 for all topics. */
const ASK = Buffer.from([0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0xff, 0xff, 0xff, 0xff]);
const ASKS = Buffer.concat(Array.from({ length: 2000 }, () => ASK));

export const deafReader: Attack = {
  name: 'non-reading client',
  async run(target, random) {
    using wire = await Wire.open(target.host, target.port);
    if (wire === undefined) return;
    wire.stopReading();
    const end = performance.now() + 500 + random(500);
    // A write completes only when the kernel accepts the bytes, which never happens once the broker stops
    // reading.
    const gaveUp = new Promise<'late'>((resolve) => setTimeout(() => resolve('late'), 1000));
    while (performance.now() < end && !wire.ended) {
      const sent = await Promise.race([wire.send(ASKS), gaveUp]);
      if (sent === 'late') break;
      target.count('requests from non-reading clients', 2000);
    }
  },
};
