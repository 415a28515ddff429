// Storage fixtures for the tests of other packages.

export { testBatch } from '../batches.ts';
export { databaseFaults, FaultyConnection } from './cluster/faulty-connection.ts';
export { SimulatedMaintenance, SimulatedSequencer } from './cluster/simulated-sequencer.ts';
export { batchWithId } from './cluster/simulation.ts';
export { appendMany, DIRECTORY, LocalLogFixture, range, readAll, TEST_CONFIG } from './local-log-fixture.ts';
export { batchAt, RecordingObserver, TOPIC_ID } from './log-fixture.ts';
