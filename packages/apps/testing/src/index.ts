// A real broker for tests: `await using broker = await startBroker()`.
export { startBroker, type ShutdownMode, type StartBrokerOptions, type TestBroker } from './start-broker.ts';
export type { NewTopic } from './create-topic.ts';
export type { ClockMode, ControllableClock } from './test-clock.ts';
export type {
  DisconnectFault,
  DelayFault,
  ErrorName,
  Fault,
  FaultMatch,
  Faults,
  RejectFault,
} from './faults.ts';
export type { RejectableApi } from '@moldau/protocol/error-responses';
export type { TestConnection } from './test-security.ts';
