import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
  newConfigResource,
  newListConfigResourcesResponse,
  type ListConfigResourcesRequest,
  type ListConfigResourcesResponse,
} from '@moldau/protocol/generated/list-config-resources.ts';
import type { MetadataImage } from '../image/image.ts';
import { ConfigResourceType } from '../settings/config-resource.ts';
import { listConfigResourcesGuard } from './access/cluster-guards.ts';
import { defineApi } from './services.ts';

const RESOURCE_TYPES_VERSION = 1;
const LISTABLE_RESOURCE_TYPES: ReadonlySet<number> = new Set([
  ConfigResourceType.TOPIC,
  ConfigResourceType.BROKER,
  ConfigResourceType.BROKER_LOGGER,
  ConfigResourceType.CLIENT_METRICS,
  ConfigResourceType.GROUP,
]);

/**
 * Lists the resources that can have configs (KIP-1142). Version 0 lists only client metrics subscriptions.
 */
export const listConfigResources = defineApi<ListConfigResourcesRequest, ListConfigResourcesResponse>({
  request: listConfigResourcesRequest,
  response: listConfigResourcesResponse,
guard: listConfigResourcesGuard,
  handle(services, context, request) {
    const types =
      context.apiVersion < RESOURCE_TYPES_VERSION
        ? new Set<number>([ConfigResourceType.CLIENT_METRICS])
        : new Set(request.resourceTypes);
    if ([...types].some((type) => !LISTABLE_RESOURCE_TYPES.has(type)))
      return newListConfigResourcesResponse({ errorCode: ErrorCode.UNSUPPORTED_VERSION });
    const image = services.metadata.image;
    const configResources = [...(types.size === 0 ? LISTABLE_RESOURCE_TYPES : types)].flatMap((resourceType) =>
      listResourceNames(image, resourceType).map((resourceName) => newConfigResource({ resourceName, resourceType })),
    );
    return newListConfigResourcesResponse({ configResources });
  },
});

function listResourceNames(image: MetadataImage, type: number): string[] {
  switch (type) {
    case ConfigResourceType.TOPIC:
      return [...image.topics.keys()];
    case ConfigResourceType.BROKER:
    case ConfigResourceType.BROKER_LOGGER:
      return [...image.brokers.keys()].map(String);
    case ConfigResourceType.CLIENT_METRICS:
      return [...image.clientMetricsConfigs.keys()];
    case ConfigResourceType.GROUP:
      return [...image.groupConfigs.keys()];
    default:
      return [];
  }
}
