// Sends a length and part of a frame, then stops. Some connections stay open for a while and others are
// reset.
import type { Attack } from '../attack.ts';
import { randomBytes } from '../mutate-frame.ts';
import { framed, Wire } from '../wire.ts';

/** Maximum number of open connections. High enough to matter, but below the broker's connection limit. */
const KEPT = 100;
const kept: Wire[] = [];

export const halfOpen: Attack = {
  name: 'half open',
  async run(target, random) {
    const wire = await Wire.open(target.host, target.port);
    if (wire === undefined) return;
    // Up to the default socket.request.max.bytes (100 MB). The broker must not allocate memory before the
    // bytes arrive.
    const promised = [10, 1000, 1_000_000, 104_857_600][random(4)]!;
    await wire.send(framed(randomBytes(random, random(10)), promised));
    target.count('half-open connections');
    if (random(3) === 0) return wire.reset();
    kept.push(wire);
    if (kept.length > KEPT) kept.shift()?.[Symbol.dispose]();
    await new Promise((resolve) => setTimeout(resolve, 5));
  },
};

/** Closes the remaining half-open connections. */
export function closeHalfOpen(): void {
  for (const wire of kept.splice(0)) wire[Symbol.dispose]();
}
