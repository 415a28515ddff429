// What the simulation and the integration suite need from this package.

export { Application } from '../src/application.ts';
export { StateDatabase } from '../src/state/state-database.ts';
export { collect } from './collect.ts';
export { compareWithKafka, RECORDED_CASES } from './compare-with-kafka.ts';
export { generateCase, ORDERINGS, type Outputs, runCase } from './generated-cases.ts';
export { defineWorkload, USERS, Workload } from './workload.ts';
export { CHANGE_HISTORIES } from './change-histories.ts';
export { ARRIVALS, SqlCase, sqlTopic } from './sql-cases.ts';
export { SPARSE_TRAFFIC, SparseTopic } from './sparse-topic.ts';

/** Call it before a simulation, because the first import of a module takes real time. */
export async function loadMigration(): Promise<void> {
  await import('../src/runtime/migration.ts');
}
