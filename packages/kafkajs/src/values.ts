// The package's runtime exports. index.ts adds the types.

export { Kafka } from './kafka.ts';
export { logLevel } from './logger.ts';
export * from './numbers-of-kafka.ts';
export * from './errors.ts';
export { Partitioners } from './partitioners.ts';
export { PartitionAssigners } from './assigners.ts';
export { AssignerProtocol } from './assigner-protocol.ts';
