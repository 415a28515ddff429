// Storage fixtures for the tests of other packages.

export { testBatch } from '../batches.ts';
export { aimFaults } from '../simulation/aimed-faults.ts';
export { withoutSync } from '../simulation/without-sync.ts';
export { simulateCopies } from './cluster/copy-simulation.ts';
export { LongHistory } from './cluster/long-history.ts';
export { MergeLoad } from './cluster/merge-load.ts';
export { simulateReads } from './cluster/read-simulation.ts';
export { batchWithId, simulate as simulateLeaderChanges } from './cluster/simulation.ts';
export { runCompactionSimulation } from './compaction-simulation.ts';
export { appendMany, DIRECTORY, LocalLogFixture, range, readAll, TEST_CONFIG } from './local-log-fixture.ts';
export { batchAt, RecordingObserver, TOPIC_ID } from './log-fixture.ts';
