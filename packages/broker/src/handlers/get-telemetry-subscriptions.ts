// GetTelemetrySubscriptions and PushTelemetry (KIP-714).
import { UUID_LENGTH, isZeroUuid } from '@moldau/protocol/uuid.ts';
import {
  getTelemetrySubscriptionsRequest,
  getTelemetrySubscriptionsResponse,
  newGetTelemetrySubscriptionsResponse,
  type GetTelemetrySubscriptionsRequest,
  type GetTelemetrySubscriptionsResponse,
} from '@moldau/protocol/generated/get-telemetry-subscriptions.ts';
import type { Random } from '@moldau/runtime';
import { ACCEPTED_COMPRESSION_TYPES } from '../telemetry/client-metrics/client-telemetry.ts';
import { toClientIdentity } from './client-identity.ts';
import { defineApi } from './services.ts';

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
  handle(services, context, request) {
    const { telemetry, random, config } = services;
    const clientInstanceId = isZeroUuid(request.clientInstanceId)
      ? newClientInstanceId(random)
      : request.clientInstanceId;
    const client = toClientIdentity(clientInstanceId, context);
    const subscription = telemetry.getSubscription(client);
    if (typeof subscription === 'number') return newGetTelemetrySubscriptionsResponse({ errorCode: subscription });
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
