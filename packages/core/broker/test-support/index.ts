// Scaffolding for the tests of other packages and for the suites in test/.

export { Dispatcher } from '../src/network/dispatcher.ts';
export { BackupFixture, readCommitted } from './backup/backup-fixture.ts';
export { runBackupSimulation } from './backup/backup-simulation.ts';
export { Bank } from './backup/bank.ts';
export { runMachinesSimulation, runMachinesTransactions } from './machines/machines-simulation.ts';
export { SimulatedMachines } from './machines/simulated-machines.ts';
export {
  commitOffset,
  committedOffset,
  findCoordinator,
  heartbeat,
  joinAsOnlyMember,
} from './requests/groups.ts';
export { authenticate, authenticateWithScram, computeScramProof, handshake } from './requests/sasl.ts';
export { buildMessage, type RequestSender, sendRequest } from './requests/send-request.ts';
export { createTopic, describeTopic, fetch, newProducerId, produce, readAll } from './requests/topics.ts';
export { backUpDataDirectory, copyDataDirectory } from './back-up-data-directory.ts';
export { runClusterSimulation } from './simulation/cluster-simulation.ts';
export { runShareSimulation } from './simulation/share-simulation.ts';
export { DisconnectedError, SimulatedClient } from './simulation/simulated-client.ts';
export {
  BROKER_HOST,
  type SharedSimulation,
  simulate,
  SimulatedCluster,
} from './simulation/simulated-cluster.ts';
export { runTransactionSimulation } from './simulation/transaction-simulation.ts';
export { chooseBucketFromMs } from './storage/cluster/bucket-choice.ts';
