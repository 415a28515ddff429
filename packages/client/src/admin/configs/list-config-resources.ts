// ListConfigResources (KIP-1142, Kafka 4.1). Kafka 3.7 introduced it as ListClientMetricsResources (KIP-714).

import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
  newListConfigResourcesRequest,
} from '@moldau/protocol/generated/list-config-resources.ts';
import { executeOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import {
  resourceTypeId,
  resourceTypeFromId,
  type ConfigResource,
  type ConfigResourceType,
} from './resource.ts';

const listConfigResourcesApi = { request: listConfigResourcesRequest, response: listConfigResourcesResponse };

export async function listConfigResources(
  context: AdminContext,
  options: CallOptions & { readonly types?: readonly ConfigResourceType[] } = {},
): Promise<readonly ConfigResource[]> {
  const types = [...new Set(options.types)];
  // Version 0 lists only client metrics subscriptions.
  const minVersion = types.length === 1 && types[0] === 'client-metrics' ? 0 : 1;
  return executeOne(
    context,
    'listing config resources',
    'any',
    async (target, request) => {
      const { message } = await context.request(
        target,
        listConfigResourcesApi,
        (version) =>
          newListConfigResourcesRequest({
            resourceTypes: version === 0 ? [] : types.map(resourceTypeId),
          }),
        { ...request, minVersion },
      );
      if (message.errorCode !== 0) return { errorCode: message.errorCode };
      return {
        value: message.configResources.flatMap(({ resourceName, resourceType }) => {
          const type = resourceTypeFromId(resourceType);
          return type === undefined ? [] : [{ type, name: resourceName }];
        }),
      };
    },
    options,
  );
}
