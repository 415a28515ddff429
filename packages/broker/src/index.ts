// The broker as a library. `startBrokers` is the entry point.
export { startBrokers, type RunningBrokers, type StartOptions } from './process/start-brokers.ts';
export type { Broker } from './process/broker.ts';
