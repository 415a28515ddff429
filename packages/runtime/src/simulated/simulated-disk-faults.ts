// Fault injection for the simulated disk.

import { SimulatedFaults } from './simulated-faults.ts';
import type { Latency } from './simulated-scheduler.ts';

/**
 * - `read`: DiskFile.read
 * - `write`: DiskFile.write, and the write step of `writeDurably`
 * - `sync`: DiskFile.sync, and the sync step of `writeDurably`
 * - `resize`: truncate, allocate
 * - `open`: Disk.open
 * - `metadata`: makeDirectory, list, exists, rename, remove, removeTree, syncDirectory, lock, space, size
 */
export type DiskOperation = 'read' | 'write' | 'sync' | 'resize' | 'open' | 'metadata';

export type FaultCode = 'IO' | 'NO_SPACE' | 'DENIED';

/** Typical latencies of a good SSD. */
const DISK_LATENCIES: Readonly<Record<DiskOperation, Latency>> = {
  read: { minMs: 0.02, maxMs: 0.2 },
  write: { minMs: 0.01, maxMs: 0.1 },
  sync: { minMs: 0.1, maxMs: 1 },
  resize: { minMs: 0.05, maxMs: 0.5 },
  open: { minMs: 0.01, maxMs: 0.1 },
  metadata: { minMs: 0.01, maxMs: 0.1 },
};

/** Disk faults. Random failures have the code `IO`. */
export class SimulatedDiskFaults extends SimulatedFaults<DiskOperation, FaultCode> {
  constructor() {
    super(DISK_LATENCIES, ['IO']);
  }
}
