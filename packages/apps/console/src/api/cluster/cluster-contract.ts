// The shapes of the endpoints for brokers, client connections, transactions and quotas.
import { z } from '@hono/zod-openapi';
import { BrokerProcess } from '../../activity/activity-contract.ts';
import { listQuery } from '../list.ts';

const int = z.number().int();

export const Broker = z
  .object({
    id: int,
    address: z.string(),
    rack: z.string().nullable(),
    isController: z.boolean(),
    isReachable: z.boolean().describe('False if the broker did not respond to a request for its health.'),
    leaders: int.describe('The number of partitions that the broker leads.'),
    replicas: int,
    process: BrokerProcess.nullable().describe('Null for Apache Kafka, or without DESCRIBE on the cluster.'),
  })
  .openapi('Broker');
export type Broker = z.infer<typeof Broker>;

export const Cluster = z
  .object({ clusterId: z.string().nullable(), brokers: z.array(Broker) })
  .openapi('Cluster');
export type Cluster = z.infer<typeof Cluster>;

export const ClientListQuery = listQuery(['clientId', 'software', 'principal', 'connections']);

export const Client = z
  .object({
    clientId: z.string(),
    software: z.string().describe('The name and version, or empty if the client reports none (KIP-511).'),
    principal: z.string(),
    host: z.string(),
    brokerIds: z.array(int),
    connections: int,
  })
  .openapi('Client');
export type Client = z.infer<typeof Client>;

export const TransactionListQuery = listQuery(['startTimeMs', 'transactionalId']);

export const OpenTransaction = z
  .object({
    transactionalId: z.string(),
    state: z.string().describe('Ongoing, PrepareCommit or PrepareAbort.'),
    producerId: int,
    startTimeMs: z.number().nullable(),
    timeoutMs: int,
    topics: z.array(z.string()),
  })
  .openapi('OpenTransaction');
export type OpenTransaction = z.infer<typeof OpenTransaction>;

export const TransactionToAbort = z.strictObject({ transactionalId: z.string().min(1) });

export const HangingTransactionToAbort = z.strictObject({
  topic: z.string().min(1),
  partition: int.min(0),
  startOffset: int.min(0),
});

export const HangingTransaction = z
  .object({ ...HangingTransactionToAbort.shape, producerId: int, lastTimestampMs: z.number() })
  .openapi('HangingTransaction');
export type HangingTransaction = z.infer<typeof HangingTransaction>;

const entityName = z.string().nullable().optional().describe('Null selects the default entity of this type.');

export const Quota = z
  .strictObject({
    entity: z.strictObject({ user: entityName, 'client-id': entityName, ip: entityName }),
    values: z.record(z.string(), z.number()).describe('By quota name, such as producer_byte_rate.'),
  })
  .openapi('Quota');
export type Quota = z.infer<typeof Quota>;

export const QuotaChange = z.strictObject({
  entity: Quota.shape.entity,
  set: Quota.shape.values.default({}),
  remove: z.array(z.string()).max(20).default([]),
});
