// ApiVersions: reports the supported APIs, versions and features. It is the only API that responds to a
// request with an unsupported version (KIP-511). See network/dispatcher.ts.
import { ApiKey, ErrorCode, isExtensionApi } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersion,
  newApiVersionsResponse,
  newFinalizedFeatureKey,
  newSupportedFeatureKey,
  type ApiVersionsRequest,
  type ApiVersionsResponse,
} from '@moldau/protocol/messages/api-versions';
import { SUPPORTED_FEATURES } from '../metadata-image/features.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { identifyLibrary } from './client-library.ts';
import type { AnyApi } from './context.ts';
import { defineApi } from './define-api.ts';

/** Valid client software names and versions (KIP-511). */
const SOFTWARE_PATTERN = /^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$/;
/** The first ApiVersions version whose request carries the client's software name and version. */
const CLIENT_SOFTWARE_VERSION = 3;
/**
 * The first ApiVersions version whose response may list a feature with a minimum level of 0. Clients that use
 * an earlier version fail on such a feature (KAFKA-17011).
 */
const FEATURE_LEVEL_ZERO_VERSION = 4;

/**
 * For these APIs, Kafka 4 advertises a version range that differs from the range that it supports. Moldau
 * advertises the same ranges, because clients rely on them.
 * - librdkafka disables compression unless Produce v0 is advertised (KAFKA-18659).
 * - InitProducerId v6 is not stable yet (KIP-939).
 */
const ADVERTISED_VERSION_OVERRIDES: ReadonlyMap<
  number,
  { readonly minVersion: number; readonly maxVersion: number }
> = new Map([
  [ApiKey.Produce, { minVersion: 0, maxVersion: 13 }],
  [ApiKey.InitProducerId, { minVersion: 0, maxVersion: 5 }],
]);

/**
 * The telemetry APIs. They are advertised only while a client metrics subscription exists. If they were
 * always advertised, every client would call them, and librdkafka would log "client instance id changed".
 * Kafka advertises them only if a metrics plugin is configured.
 */
const TELEMETRY_APIS: ReadonlySet<number> = new Set([ApiKey.GetTelemetrySubscriptions, ApiKey.PushTelemetry]);

export function apiVersions(apis: () => Iterable<AnyApi>): AnyApi {
  return defineApi<ApiVersionsRequest, ApiVersionsResponse>({
    request: apiVersionsRequest,
    response: apiVersionsResponse,
    handle(broker, context, request) {
      if (context.connection.authenticator.abortExchange())
        return buildApiVersionsResponse([], ErrorCode.ILLEGAL_SASL_STATE);
      const hasValidSoftware =
        SOFTWARE_PATTERN.test(request.clientSoftwareName) &&
        SOFTWARE_PATTERN.test(request.clientSoftwareVersion);
      const valid = context.apiVersion < CLIENT_SOFTWARE_VERSION || hasValidSoftware;
      if (hasValidSoftware)
        context.connection.software = {
          name: request.clientSoftwareName,
          version: request.clientSoftwareVersion,
        };
      const { clusterId, nodeId } = request;
      // KIP-1242: a client sends both the cluster ID and the node ID, or neither.
      if (!valid || (clusterId === null) !== (nodeId === -1))
        return buildApiVersionsResponse([], ErrorCode.INVALID_REQUEST);
      const { image } = broker.metadata;
      // The client meant to reach another broker, so its metadata is stale.
      if (clusterId !== null && (clusterId !== image.clusterId || nodeId !== broker.brokerId))
        return buildApiVersionsResponse([], ErrorCode.REBOOTSTRAP_REQUIRED);
      const withTelemetry = image.clientMetricsConfigs.size > 0;
      // Kafka's tools would list Moldau's own APIs as unknown, and some clients size an array by the highest
      // API key.
      const advertised = [...apis()].filter(({ request: { apiKey } }) =>
        isExtensionApi(apiKey)
          ? identifyLibrary(context.connection) === 'moldau'
          : withTelemetry || !TELEMETRY_APIS.has(apiKey),
      );
      return {
        ...buildApiVersionsResponse(advertised, ErrorCode.NONE),
        ...describeFeatures(image, context.apiVersion),
      };
    },
  });
}

/** Builds a response that advertises exactly `apis`. */
export function buildApiVersionsResponse(apis: Iterable<AnyApi>, error: ErrorCode): ApiVersionsResponse {
  const apiKeys = [...apis]
    .map(({ request: { apiKey, lowestVersion, highestVersion } }) => {
      const { minVersion, maxVersion } = ADVERTISED_VERSION_OVERRIDES.get(apiKey) ?? {
        minVersion: lowestVersion,
        maxVersion: highestVersion,
      };
      return newApiVersion({ apiKey, minVersion, maxVersion });
    })
    .sort((a, b) => a.apiKey - b.apiKey);
  return newApiVersionsResponse({ errorCode: error, apiKeys, finalizedFeaturesEpoch: -1 });
}

/**
 * Returns the feature fields of the response. The version of the metadata image is used as the features
 * epoch, because the epoch only has to increase whenever a feature level changes.
 */
function describeFeatures(
  image: MetadataImage,
  apiVersion: number,
): Pick<ApiVersionsResponse, 'supportedFeatures' | 'finalizedFeatures' | 'finalizedFeaturesEpoch'> {
  return {
    supportedFeatures: [...SUPPORTED_FEATURES]
      .filter(([, { minVersion }]) => minVersion > 0 || apiVersion >= FEATURE_LEVEL_ZERO_VERSION)
      .map(([name, { minVersion, maxVersion }]) => newSupportedFeatureKey({ name, minVersion, maxVersion })),
    finalizedFeatures: [...image.features].map(([name, level]) =>
      newFinalizedFeatureKey({ name, minVersionLevel: level, maxVersionLevel: level }),
    ),
    finalizedFeaturesEpoch: image.version,
  };
}
