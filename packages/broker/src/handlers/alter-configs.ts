import {
  alterConfigsRequest,
  alterConfigsResponse,
  newAlterConfigsResourceResponse,
  newAlterConfigsResponse,
  type AlterConfigsRequest,
  type AlterConfigsResponse,
} from '@moldau/protocol/generated/alter-configs.ts';
import { alterConfigs as decideAlterConfigs } from '../settings/alter-configs.ts';
import { alterConfigsGuard, createDeadLetterAuthorizer } from './access/config-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

/** Replaces all configs of a resource. Deprecated in favour of IncrementalAlterConfigs, but still in use. */
export const alterConfigs = defineApi<AlterConfigsRequest, AlterConfigsResponse>({
  request: alterConfigsRequest,
  response: alterConfigsResponse,
guard: alterConfigsGuard,
  chunking: {
    levels: [{ requestField: 'resources', responseField: 'responses', keyFields: ['resourceType', 'resourceName'] }],
    size: 50,
    innerField: 'configs',
    rejectsDuplicates: true,
  },
  async handle(services, context, request) {
    const { config, brokerId } = services;
    const authorizeDeadLetters = createDeadLetterAuthorizer(services, context);
    const { resources, validateOnly } = request;
    const { result, failure } = await propose(services, (image) =>
      decideAlterConfigs(image, resources, { config, brokerId, mode: 'replace', validateOnly, authorizeDeadLetters }),
    );
    const outcomes =
      result ??
      resources.map(({ resourceType, resourceName }) => ({ resourceType, resourceName, ...failure }));
    return newAlterConfigsResponse({
      responses: outcomes.map((outcome) => newAlterConfigsResourceResponse(outcome)),
    });
  },
});
