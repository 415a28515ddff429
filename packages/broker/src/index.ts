// The broker as a library. `startBrokers` is the entry point.
export { startBrokers, type RunningBrokers, type StartOptions } from './start-brokers.ts';
export type { Broker } from './broker.ts';
