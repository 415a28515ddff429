// Defines the fields of a project file. The parser validates with this definition, and `npm run gen` derives
// the JSON Schema for editors from it.

import { tryParseDuration } from '@moldau/primitives/config';
import { z } from 'zod';
import { serviceDefinition } from '../services/service-definition.ts';
import { orEmpty, resourceName, text } from './fields.ts';

const count = z.int32('must be a positive integer').positive('must be a positive integer');
const DURATION_ERROR = 'must be a duration such as 500ms, 30s or 5m';
const duration = z
  .union([z.string(), z.number()], DURATION_ERROR)
  .transform((value) => tryParseDuration(String(value)))
  .pipe(z.int32(DURATION_ERROR).positive(DURATION_ERROR));
const absent = (what: string) =>
  z.boolean().exactOptional().describe(`Deletes ${what}, after a confirmation.`);
const queueName = resourceName.regex(
  /^(?!.*\.(?:high|low|ids)$).{1,200}$/,
  'must have at most 200 characters, and must not end in .high, .low or .ids',
);
const anyName = z.string().regex(/^(?!\.\.?$)\S(?:.*\S)?$/, 'is not a valid name');

export const configValue = z.union(
  [text, z.array(text).transform((items) => items.join(',')), z.null()],
  'must be a single value or a list. Write a dotted name as one key, as in "retention.ms: 7d"',
);

const schema = z.strictObject({
  file: z.string().optional().describe('The path of the schema, relative to this file.'),
  schema: z.string().optional().describe('The text of the schema, instead of a file.'),
  type: z.enum(['AVRO', 'PROTOBUF', 'JSON']).optional().describe("Default: from the file's extension."),
  compatibility: z
    .enum([
      'NONE',
      'BACKWARD',
      'BACKWARD_TRANSITIVE',
      'FORWARD',
      'FORWARD_TRANSITIVE',
      'FULL',
      'FULL_TRANSITIVE',
    ])
    .optional()
    .describe("The subject's compatibility level. Default: the current one."),
  references: orEmpty(z.record(z.string(), z.string())).describe(
    'The SUBJECT or SUBJECT@VERSION of each name that the schema refers to.',
  ),
});

const schemaEntry = z.union([z.string(), schema], 'must be a path or a map');

const topic = z.strictObject({
  partitions: count
    .exactOptional()
    .describe("Can only grow. Default: the current number, or the broker's default."),
  replicationFactor: count.exactOptional().describe("Default: the current number, or the broker's default."),
  schema: schemaEntry
    .exactOptional()
    .describe('The schema of the values, as a path or a map. Its subject is TOPIC-value.'),
  configs: orEmpty(z.record(z.string(), configValue)).describe(
    'Topic configs, such as retention.ms: 7d or retention.bytes: 10GB. null resets a config.',
  ),
  removeOtherConfigs: z.boolean().exactOptional().describe('Resets the configs that are not listed.'),
  absent: absent('the topic with its records'),
});

const queue = z.strictObject({
  partitions: count.exactOptional().describe('The partitions for each priority. Can only grow.'),
  configs: orEmpty(z.record(z.string(), configValue)).describe('Configs for the topics that hold its jobs.'),
  rateLimit: z
    .strictObject({
      max: count,
      duration: duration.describe('Such as 30s or 1m. A number means milliseconds.'),
    })
    .nullish()
    .describe('All workers together receive at most `max` jobs in any `duration`. null removes the limit.'),
  absent: absent('the queue with its jobs'),
});

const connector = z
  .object({
    'connector.class': text.optional().describe('The kind of connector, such as files or opensearch.'),
    absent: absent('the connector'),
  })
  .catchall(configValue);

export const fileDefinition = z.strictObject({
  name: resourceName.optional().describe('Identifies the project in the cluster. Required with services.'),
  topics: orEmpty(z.record(resourceName, orEmpty(topic))).describe('Topics, by name.'),
  schemas: orEmpty(z.record(anyName, schemaEntry)).describe('Schemas, by subject. Each is a path or a map.'),
  queues: orEmpty(z.record(queueName, orEmpty(queue))).describe('Job queues, by name.'),
  connectors: orEmpty(
    z.record(anyName, z.union([z.string(), connector], 'must be a path or a map of configs')),
  ).describe('Connectors, by name. Each is a map of configs, or the path of a .json or .properties file.'),
  services: orEmpty(z.record(resourceName, orEmpty(serviceDefinition))).describe(
    'Applications, by name. Each gets a user with the permissions for what it lists.',
  ),
});

export type FileContent = z.output<typeof fileDefinition>;

export function renderJsonSchema(): string {
  const jsonSchema = z.toJSONSchema(fileDefinition, {
    io: 'input',
    target: 'draft-7',
    override({ jsonSchema: node }) {
      if (node.type !== 'integer' && node.type !== 'boolean' && node.enum === undefined) return;
      const { description: _, ...literal } = node;
      for (const key of Object.keys(literal)) delete node[key];
      node.anyOf = [literal, { type: 'string', pattern: '\\$\\{env:' }];
    },
  });
  return `${JSON.stringify({ title: 'Moldau project file', ...jsonSchema }, undefined, 2)}\n`;
}
