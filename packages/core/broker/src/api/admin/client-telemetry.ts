// GetTelemetrySubscriptions and PushTelemetry (KIP-714).
import { ErrorCode, isZeroUuid, UUID_LENGTH, uuidToString } from '@moldau/protocol';
import {
  getTelemetrySubscriptionsRequest,
  type GetTelemetrySubscriptionsRequest,
  getTelemetrySubscriptionsResponse,
  type GetTelemetrySubscriptionsResponse,
  newGetTelemetrySubscriptionsResponse,
} from '@moldau/protocol/messages/get-telemetry-subscriptions';
import {
  newPushTelemetryResponse,
  pushTelemetryRequest,
  type PushTelemetryRequest,
  pushTelemetryResponse,
  type PushTelemetryResponse,
} from '@moldau/protocol/messages/push-telemetry';
import type { Random } from '@moldau/runtime';
import { ACCEPTED_COMPRESSION_TYPES } from '../../instrumentation/client-metrics/client-telemetry.ts';
import type { ClientIdentity } from '../../instrumentation/client-metrics/subscription.ts';
import type { RequestContext } from '../context.ts';
import { defineApi } from '../define-api.ts';

/** Returns the client attributes that a client metrics subscription can match on. */
function toClientIdentity(
  clientInstanceId: Uint8Array,
  { clientId, clientHost, connection }: RequestContext,
): ClientIdentity {
  return {
    client_instance_id: uuidToString(clientInstanceId),
    client_id: clientId,
    client_software_name: connection.software?.name,
    client_software_version: connection.software?.version,
    client_source_address: clientHost.replace(/^\//, ''),
    client_source_port: String(connection.port),
  };
}

/**
 * Returns the metrics that a client should push, and how often. A client that matches no subscription pushes
 * nothing and polls again after the default interval.
 */
export const getTelemetrySubscriptions = defineApi<
  GetTelemetrySubscriptionsRequest,
  GetTelemetrySubscriptionsResponse
>({
  request: getTelemetrySubscriptionsRequest,
  response: getTelemetrySubscriptionsResponse,
  handle(broker, context, request) {
    const { telemetry, random, config } = broker;
    const clientInstanceId = isZeroUuid(request.clientInstanceId)
      ? newClientInstanceId(random)
      : request.clientInstanceId;
    const client = toClientIdentity(clientInstanceId, context);
    const subscription = telemetry.getSubscription(client);
    if (typeof subscription === 'number')
      return newGetTelemetrySubscriptionsResponse({ errorCode: subscription });
    telemetry.trackConnection(context.connection, client, (callback) => context.onClosed(callback));
    return newGetTelemetrySubscriptionsResponse({
      clientInstanceId,
      subscriptionId: subscription.subscriptionId,
      acceptedCompressionTypes: [...ACCEPTED_COMPRESSION_TYPES],
      pushIntervalMs: subscription.pushIntervalMs,
      telemetryMaxBytes: config.telemetryMaxBytes,
      deltaTemporality: true,
      requestedMetrics: [...subscription.metrics],
    });
  },
});

/** A random UUID (version 4). */
function newClientInstanceId(random: Random): Uint8Array {
  const id = random.bytes(UUID_LENGTH);
  id[6] = ((id[6] as number) & 0x0f) | 0x40;
  id[8] = ((id[8] as number) & 0x3f) | 0x80;
  return id;
}

/** Kafka reserves the UUIDs whose numeric value is below this number. */
const RESERVED_UUIDS = 100;

export const pushTelemetry = defineApi<PushTelemetryRequest, PushTelemetryResponse>({
  request: pushTelemetryRequest,
  response: pushTelemetryResponse,
  async handle(broker, context, request) {
    const { clientInstanceId } = request;
    if (isReserved(clientInstanceId))
      return newPushTelemetryResponse({ errorCode: ErrorCode.INVALID_REQUEST });
    const client = toClientIdentity(clientInstanceId, context);
    broker.telemetry.trackConnection(context.connection, client, (callback) => context.onClosed(callback));
    const { telemetryMaxBytes } = broker.config;
    return newPushTelemetryResponse({
      errorCode: await broker.telemetry.push(client, request, telemetryMaxBytes),
    });
  },
});

function isReserved(uuid: Uint8Array): boolean {
  const last = UUID_LENGTH - 1;
  return (uuid[last] as number) < RESERVED_UUIDS && uuid.subarray(0, last).every((byte) => byte === 0);
}
