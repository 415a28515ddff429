import {
  alterConfigsRequest,
  alterConfigsResponse,
  newAlterConfigsResourceResponse,
  newAlterConfigsResponse,
  type AlterConfigsRequest,
  type AlterConfigsResponse,
} from '@moldau/protocol/generated/alter-configs.ts';
import { alterConfigs as decideAlterConfigs } from '../settings/alter-configs.ts';
import { alterConfigsGuard, deadLetterAuthorizer } from './access/config-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

/** Replaces all configs of a resource. Deprecated in favour of IncrementalAlterConfigs, but still in use. */
export const alterConfigs = defineApi<AlterConfigsRequest, AlterConfigsResponse>({
  request: alterConfigsRequest,
  response: alterConfigsResponse,
guard: alterConfigsGuard,
  pieces: {
    levels: [{ asked: 'resources', answered: 'responses', by: ['resourceType', 'resourceName'] }],
    size: 50,
    inner: 'configs',
    refusesRepeated: true,
  },
  async handle(services, context, request) {
    const { settings, brokerId } = services;
    const authorizeDeadLetters = deadLetterAuthorizer(services, context);
    const { resources, validateOnly } = request;
    const { answer, failure } = await propose(services, (image) =>
      decideAlterConfigs(image, resources, { settings, brokerId, mode: 'replace', validateOnly, authorizeDeadLetters }),
    );
    const outcomes =
      answer ??
      resources.map(({ resourceType, resourceName }) => ({ resourceType, resourceName, ...failure }));
    return newAlterConfigsResponse({
      responses: outcomes.map((outcome) => newAlterConfigsResourceResponse(outcome)),
    });
  },
});
