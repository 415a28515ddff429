// Scaffolding for the tests of other packages and for the suites in test/.

export { batchAt } from './kafka-log-dir.ts';
