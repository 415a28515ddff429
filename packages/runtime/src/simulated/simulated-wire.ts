// The services that the simulated network provides to its connections.

import type { SeededRandom } from './seeded-random.ts';
import type { SimulatedConnection } from './simulated-connection.ts';

export interface SimulatedWire {
  readonly random: SeededRandom;
  /** Runs `arrive` after a latency drawn from the seed. */
  travel(arrive: () => void): void;
  /** Runs `task` asynchronously at the current simulated time. */
  soon(task: () => void): void;
  /** Reports that this end of a connection has closed. */
  onClosed(connection: SimulatedConnection): void;
}
