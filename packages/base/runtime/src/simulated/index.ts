// The deterministic simulated implementations.

export { SeededRandom } from './seeded-random.ts';
export { SimulatedClock, type SimulatedProcessClock } from './simulated-clock.ts';
export { SimulatedDisk } from './simulated-disk.ts';
export { SimulatedFaults } from './simulated-faults.ts';
export { SimulatedNetwork } from './simulated-network.ts';
export { SimulatedObjectStore, type SimulatedProcessObjectStore } from './simulated-object-store.ts';
export { SimulatedScheduler } from './simulated-scheduler.ts';
