// The workloads and configs with which our source is compared with Debezium.
import { generateWorkload, type Workload } from './generated-workload.ts';

/** Stands for the name of the case's database, which is also its topic prefix. */
export const DATABASE = 'DATABASE';

const COMMON = { 'skipped.operations': 'none' };
const VARIANTS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  'default configs': {},
  'text formats and transaction metadata': {
    'decimal.handling.mode': 'string',
    'interval.handling.mode': 'string',
    'binary.handling.mode': 'base64-url-safe',
    'hstore.handling.mode': 'map',
    'time.precision.mode': 'adaptive_time_microseconds',
    'provide.transaction.metadata': 'true',
    'tombstones.on.delete': 'false',
  },
  'names for Avro and filters': {
    'schema.name.adjustment.mode': 'avro',
    'field.name.adjustment.mode': 'avro',
    'decimal.handling.mode': 'double',
    'binary.handling.mode': 'hex',
    'time.precision.mode': 'microseconds',
    'column.exclude.list': 'public\\..*\\.a-b.*',
    'table.exclude.list': 'public\\..*7',
    'extended.headers.enabled': 'false',
  },
};
const OUTBOX: Workload = {
  setup: `create table outbox (id uuid primary key, aggregatetype text not null, aggregateid text not null, type text not null, payload jsonb)`,
  changes: [
    `insert into outbox values (md5('1')::uuid, 'order', '7', 'created', '{"total": 12}'), (md5('2')::uuid, 'order', '8', 'emptied', null)`,
    "update outbox set type = 'x'; delete from outbox",
  ],
};
const ROUTER = {
  transforms: 'outbox',
  'transforms.outbox.type': 'io.debezium.transforms.outbox.EventRouter',
  'transforms.outbox.route.topic.replacement': `${DATABASE}.\${routedByValue}`,
};

export interface Scenario extends Workload {
  /** The name of its recording. */
  readonly id: string;
  readonly name: string;
  readonly config: Readonly<Record<string, string>>;
  /** Whether the short form of the suite has it. */
  readonly isShort: boolean;
}

export function createScenarios(seed: number, tableCount: number, changeCount: number): Scenario[] {
  return [
    ...Object.entries(VARIANTS).map(([name, config], index) => ({
      id: name.toLowerCase().replaceAll(' ', '-'),
      name: `generated changes give the same events with ${name}`,
      ...generateWorkload(seed + index, tableCount, changeCount),
      config: { ...COMMON, ...config },
      isShort: index === 0,
    })),
    {
      id: 'outbox-envelopes',
      name: 'the outbox router gives the same envelopes and tombstones',
      ...OUTBOX,
      config: {
        ...ROUTER,
        'transforms.outbox.table.fields.additional.placement': 'type:envelope:kind,type:header:eventType',
        'transforms.outbox.route.tombstone.on.empty.payload': 'true',
      },
      isShort: true,
    },
    {
      id: 'outbox',
      name: 'the outbox router gives the same events',
      ...OUTBOX,
      config: ROUTER,
      isShort: false,
    },
  ];
}
