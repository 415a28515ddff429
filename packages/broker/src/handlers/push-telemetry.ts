import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  newPushTelemetryResponse,
  pushTelemetryRequest,
  pushTelemetryResponse,
  type PushTelemetryRequest,
  type PushTelemetryResponse,
} from '@moldau/protocol/generated/push-telemetry.ts';
import { UUID_LENGTH } from '@moldau/protocol/uuid.ts';
import { toClientIdentity } from './client-identity.ts';
import { defineApi } from './services.ts';

/** Kafka reserves the UUIDs from zero up to this number. */
const RESERVED_UUIDS = 100;

export const pushTelemetry = defineApi<PushTelemetryRequest, PushTelemetryResponse>({
  request: pushTelemetryRequest,
  response: pushTelemetryResponse,
  async handle(services, context, request) {
    const { clientInstanceId } = request;
    if (isReserved(clientInstanceId))
      return newPushTelemetryResponse({ errorCode: ErrorCode.INVALID_REQUEST });
    const client = toClientIdentity(clientInstanceId, context);
    services.telemetry.trackConnection(context.connection, client, (callback) => context.onClosed(callback));
    const { telemetryMaxBytes } = services.config;
    return newPushTelemetryResponse({
      errorCode: await services.telemetry.push(client, request, telemetryMaxBytes),
    });
  },
});

function isReserved(uuid: Uint8Array): boolean {
  const last = UUID_LENGTH - 1;
  return (uuid[last] as number) < RESERVED_UUIDS && uuid.subarray(0, last).every((byte) => byte === 0);
}
