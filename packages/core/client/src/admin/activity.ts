// Sends DescribeActivity, a Moldau extension that the console uses. It is not part of the public API. See
// docs/internals/console.md.

import {
  type DescribeActivityRequest,
  describeActivityRequest,
  type DescribeActivityResponse,
  describeActivityResponse,
  newDescribeActivityRequest,
} from '@moldau/protocol/messages/describe-activity';
import type { Cluster } from '../cluster/cluster.ts';
import { KafkaError } from '../errors/kafka-error.ts';
import { AdminContext } from './core/admin-context.ts';
import type { CallOptions } from './core/call-options.ts';
import { executeOnBrokers, fetchBrokerIds } from './core/executor.ts';
import type { Results } from './core/results.ts';

export type { DescribeActivityRequest, DescribeActivityResponse };

const DESCRIPTION = 'describing activity';
const BROKER_LIST_TIMEOUT_MS = 1000;
const api = { request: describeActivityRequest, response: describeActivityResponse };

/**
 * Asks every broker. A broker that does not support the API, such as Apache Kafka, has the result undefined.
 * Of the brokers in one process, only the first reports anything.
 *
 * Per-broker errors: CLUSTER_AUTHORIZATION_FAILED, TIMED_OUT.
 */
export async function describeActivity(
  cluster: Cluster,
  sections: Partial<DescribeActivityRequest>,
  call: CallOptions,
): Promise<Results<number, DescribeActivityResponse | undefined>> {
  const context = new AdminContext(cluster);
  return executeOnBrokers<DescribeActivityResponse | undefined>(
    context,
    DESCRIPTION,
    await listBrokers(context, call),
    async (broker, options) => {
      if ((await cluster.version(broker, api, options)) === undefined) return { value: undefined };
      const { message } = await context.request(broker, api, newDescribeActivityRequest(sections), options);
      return message.errorCode === 0 ? { value: message } : { errorCode: message.errorCode };
    },
    call,
  );
}

/** Falls back to the known brokers, because the request for the list can go to a frozen broker. */
async function listBrokers(context: AdminContext, call: CallOptions): Promise<readonly number[]> {
  const known = [...context.cluster.image.brokers.keys()];
  if (known.length === 0) return fetchBrokerIds(context, DESCRIPTION, call);
  return fetchBrokerIds(context, DESCRIPTION, { ...call, timeout: BROKER_LIST_TIMEOUT_MS }).catch(
    (error: unknown) => {
      if (error instanceof KafkaError && error.code === 'TIMED_OUT') return known;
      throw error;
    },
  );
}
