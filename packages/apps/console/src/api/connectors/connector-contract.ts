// The shapes of connectors, their plugins and their configs.
import { z } from '@hono/zod-openapi';

const MAX_NAME_LENGTH = 1000;

const name = z.string().min(1).max(MAX_NAME_LENGTH);
const Config = z.record(z.string(), z.string());

export const NamePath = z.object({ name });

export const DeleteQuery = z.object({
  release: z
    .enum(['true', 'false'])
    .optional()
    .describe("Whether to also drop a PostgreSQL source's replication slot, and to delete its offsets."),
});

export const ConnectorSummary = z
  .object({
    name: z.string(),
    type: z.string().describe('sink, source or unknown.'),
    plugin: z.string().describe('The value of connector.class.'),
    state: z
      .string()
      .describe(
        'Such as RUNNING or PAUSED. FAILED or STALLED if any task is in that state. ' +
          'NEVER_COMMITTED or NOT_COMMITTING if a running sink has left records uncommitted for two minutes.',
      ),
    tasks: z.number().int(),
    runningTasks: z.number().int().describe('Without the tasks that are stalled.'),
    hasWarning: z.boolean().describe('Whether a task has a warning, for example about dead letters.'),
    topics: z.array(z.string()).describe('The topics that the config names, or else those that it has used.'),
    group: z.string().nullable().describe("A sink's consumer group."),
    deadLetterTopic: z.string().describe('The topic for its dead letters. It exists only if there were any.'),
    lag: z.number().nullable().describe("The group's lag in records, if the user may see it."),
    lagSeconds: z.number().nullable().describe('The age of the oldest record in that lag.'),
  })
  .openapi('ConnectorSummary');
export type ConnectorSummary = z.infer<typeof ConnectorSummary>;

const Status = z.object({
  state: z.string(),
  worker: z.string().nullable(),
  trace: z.string().nullable().describe('The error and its stack trace.'),
  warning: z.string().nullable().describe('How the destination differs from the topics.'),
});

export const Capture = z.object({
  slot: z.string().nullable().describe('Null for a sink.'),
  retainedBytes: z.number().nullable().describe('The WAL that the slot retains, rounded up to 16 MiB.'),
  tableCount: z.number().int().describe('Includes the tables that a long list omits.'),
  tables: z.array(
    z.object({
      name: z.string(),
      state: z.string().describe('streaming, waiting, copying, repairing, diverged or set-aside.'),
      reason: z.string().optional(),
    }),
  ),
});
export type Capture = z.infer<typeof Capture>;

export const Rejections = z.record(z.string(), z.number());

export const Connector = ConnectorSummary.extend({
  status: Status.describe('The status of the connector itself.'),
  taskStatuses: z.array(Status.extend({ id: z.number().int() })),
  config: Config.describe('A secret is shown as ********.'),
  capture: Capture.nullable().describe(
    'Present for a PostgreSQL source on a Moldau worker, or a sink that has set tables aside.',
  ),
  rejections: Rejections.nullable().describe("The events that a collector's tasks have refused, by reason."),
  hasSlot: z.boolean().describe('True if a Moldau worker can drop a replication slot with the connector.'),
}).openapi('Connector');
export type Connector = z.infer<typeof Connector>;

export const NewConnector = z.strictObject({
  // Apache Kafka Connect creates a connector with any name, but then rejects every URL that contains it.
  name: name.regex(/^(?!\s*\.{0,2}\s*$)[^/\\%]+$/, 'A name must not contain /, \\ or %, or be . or ..'),
  config: Config,
});
export const ConnectorConfig = z.strictObject({ config: Config });

export const Plugin = z.object({ name: z.string(), type: z.string() }).openapi('ConnectorPlugin');
export type Plugin = z.infer<typeof Plugin>;

export const ConfigDefinition = z
  .object({
    name: z.string(),
    type: z.string().describe('Such as STRING, INT, BOOLEAN, LIST or PASSWORD.'),
    required: z.boolean(),
    important: z.boolean().describe('True if most connectors need the config, such as a credential.'),
    defaultValue: z.string().nullable(),
    documentation: z.string(),
  })
  .openapi('ConnectorConfigDefinition');
export type ConfigDefinition = z.infer<typeof ConfigDefinition>;

export const Validation = z
  .object({
    errors: z.array(z.object({ name: z.string(), message: z.string() })),
    publishes: z
      .array(z.string())
      .optional()
      .describe('What a source would publish, such as a table and its columns.'),
  })
  .openapi('ConnectorValidation');
export type Validation = z.infer<typeof Validation>;
