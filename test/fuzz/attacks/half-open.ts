// Sends a length and part of a frame, then stops. Some connections stay open for a while and others are
// reset.
import type { Attack } from '../attack.ts';
import { randomBytes } from '../mutate-frame.ts';
import { framed, RawConnection } from '../wire.ts';

/** Maximum number of open connections. High enough to matter, but below the broker's connection limit. */
const MAX_HALF_OPEN = 100;
const halfOpenConnections: RawConnection[] = [];

export const halfOpen: Attack = {
  name: 'half open',
  async run(target, random) {
    const connection = await RawConnection.open(target.host, target.port);
    if (connection === undefined) return;
    // Up to the default socket.request.max.bytes (100 MB). The broker must not allocate memory before the
    // bytes arrive.
    const declaredLength = [10, 1000, 1_000_000, 104_857_600][random(4)]!;
    await connection.send(framed(randomBytes(random, random(10)), declaredLength));
    target.count('half-open connections');
    if (random(3) === 0) return connection.reset();
    halfOpenConnections.push(connection);
    if (halfOpenConnections.length > MAX_HALF_OPEN) halfOpenConnections.shift()?.[Symbol.dispose]();
    await new Promise((resolve) => setTimeout(resolve, 5));
  },
};

/** Closes the remaining half-open connections. */
export function closeHalfOpen(): void {
  for (const connection of halfOpenConnections.splice(0)) connection[Symbol.dispose]();
}
