// `@moldau/registry/validation`: creates the SchemaValidator of a broker process. See
// docs/internals/schema-validation.md.

import { connect, type ConnectOptions, type Logger } from '@moldau/client';
import type { SchemaValidator } from '@moldau/protocol/records/schema-validator';
import { createWorkerAnalyzer } from '@moldau/schemas/analyzer/worker-analyzer';
import { openSchemaLog } from '../log/kafka-schema-log.ts';
import { RegistryState } from '../state/registry-state.ts';
import { createPayloadWorker } from './payload-checker.ts';
import { RegistryValidator } from './registry-validator.ts';

export interface SchemaValidatorOptions {
  /** How to connect to the cluster. The client must be allowed to create and read `topic`. */
  readonly connection: ConnectOptions;
  /** The topic that stores the schemas. */
  readonly topic: string;
  /** The maximum number of shared threads that decode payloads. At least one is used. */
  readonly workerThreads: number;
  readonly logger: Logger;
}

/** The validator reads the topic when it receives its first batch, and starts threads when it needs them. */
export function createSchemaValidator(options: SchemaValidatorOptions): SchemaValidator {
  const { connection, topic, workerThreads, logger } = options;
  const kafka = connect({ ...connection, clientId: 'moldau-schema-validation', logger });
  const { clock } = kafka.cluster;
  const validator = new RegistryValidator({
    clock,
    analyzer: createWorkerAnalyzer({ clock }),
    threads: Math.max(1, workerThreads),
    createWorker: () => createPayloadWorker(clock),
    async openLog(onInvalidated) {
      const state = new RegistryState(logger);
      // The validator never writes, but the log is not opened as read-only. A read-only log treats a missing
      // topic as empty, and this broker can learn of a new topic later than the producer learns its first id.
      const log = await openSchemaLog(kafka, { topic, apply: state.apply, onInvalidated, logger });
      return { state, log };
    },
  });
  return {
    validate: (batch) => validator.validate(batch),
    close: async () => void (await Promise.all([validator.close(), kafka.close()])),
  };
}
