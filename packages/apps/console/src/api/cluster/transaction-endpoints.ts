// Lists and aborts open transactions, and hanging ones, which no coordinator will ever complete (KIP-664).
//
// Invariant: a transaction that its coordinator knows is never aborted in only one partition, because it
// might still commit in the others.
import { createRoute, z } from '@hono/zod-openapi';
import { ApiError } from '../api-error.ts';
import { createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, selectPage } from '../list.ts';
import {
  HangingTransaction,
  HangingTransactionToAbort,
  OpenTransaction,
  TransactionListQuery,
  TransactionToAbort,
} from './cluster-contract.ts';

const tags = ['Transactions'];

const OPEN_STATES = ['Ongoing', 'PrepareCommit', 'PrepareAbort'];
const ABORTED = returnsJson('The transaction was aborted.', z.object({}));

export function transactionEndpoints(): Endpoints {
  const endpoints = createEndpoints();

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/transactions',
      tags,
      summary: 'List the open transactions',
      request: { query: TransactionListQuery },
      responses: returnsJson('One page of transactions.', listPage(OpenTransaction)),
    }),
    async (c) => {
      const { transactions } = c.var.kafka.admin;
      const listed = await transactions.list({ ...c.var.call, states: OPEN_STATES });
      const described = await transactions.describe(
        listed.map(({ transactionalId }) => transactionalId),
        c.var.call,
      );
      const open = described.values
        .filter(({ state }) => OPEN_STATES.includes(state))
        .map(({ transactionalId, state, producerId, startedAt, timeout, partitions }) => ({
          transactionalId,
          state,
          producerId,
          startTimeMs: startedAt ?? null,
          timeoutMs: timeout,
          topics: [...new Set(partitions.map(({ topic }) => topic))],
        }));
      return c.json(
        selectPage(open, c.req.valid('query'), ({ transactionalId }) => transactionalId),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/transactions/abort',
      tags,
      summary: 'Abort the open transaction of a transactional ID, and fence its producer',
      request: { body: jsonBody(TransactionToAbort) },
      responses: ABORTED,
    }),
    async (c) => {
      const { transactionalId } = c.req.valid('json');
      const { transactions } = c.var.kafka.admin;
      // Fencing an unknown ID would create it.
      const { state } = await transactions.describe(transactionalId, c.var.call);
      if (state !== 'Ongoing')
        throw new ApiError(
          409,
          'NO_OPEN_TRANSACTION',
          `${transactionalId} has no open transaction. Its state is ${state}.`,
        );
      await transactions.fence(transactionalId, c.var.call);
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/transactions/hanging',
      tags,
      summary: 'Find the transactions that are open in a partition but unknown to their coordinator',
      description: 'This examines every partition, so do not poll it.',
      request: {
        query: z.object({
          olderThanMs: z.coerce
            .number()
            .int()
            .min(0)
            .default(1_200_000)
            .describe('The minimum age of the last record.'),
        }),
      },
      responses: returnsJson('The hanging transactions.', z.array(HangingTransaction)),
    }),
    async (c) => {
      const olderThan = c.req.valid('query').olderThanMs;
      const hanging = await c.var.kafka.admin.transactions.findHanging({ ...c.var.call, olderThan });
      return c.json(
        hanging.map(({ topic, partition, startOffset, producerId, lastTimestamp }) => ({
          topic,
          partition,
          startOffset,
          producerId,
          lastTimestampMs: lastTimestamp,
        })),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/transactions/hanging/abort',
      tags,
      summary: 'Abort a hanging transaction in one partition',
      request: { body: jsonBody(HangingTransactionToAbort) },
      responses: ABORTED,
    }),
    async (c) => {
      const { topic, partition, startOffset } = c.req.valid('json');
      const { transactions } = c.var.kafka.admin;
      // A producer sets its own timestamps, so they can be in the future.
      const hanging = await transactions.findHanging({
        ...c.var.call,
        topics: [topic],
        olderThan: 0,
      });
      const found = hanging.find((it) => it.partition === partition && it.startOffset === startOffset);
      if (found === undefined)
        throw new ApiError(
          409,
          'NOT_HANGING',
          `No hanging transaction starts at offset ${startOffset} of ${topic}-${partition}. ` +
            'If its coordinator knows it, abort it by its transactional ID.',
        );
      const { producerId, producerEpoch, coordinatorEpoch } = found;
      await transactions.abort({ topic, partition, producerId, producerEpoch, coordinatorEpoch }, c.var.call);
      return c.json({}, 200);
    },
  );

  return endpoints;
}
