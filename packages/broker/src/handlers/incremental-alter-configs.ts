import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
  newAlterConfigsResourceResponse as newIncrementalResourceResponse,
  newIncrementalAlterConfigsResponse,
  type AlterConfigsResource,
  type IncrementalAlterConfigsRequest,
  type IncrementalAlterConfigsResponse,
} from '@moldau/protocol/generated/incremental-alter-configs.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { alterConfigs as decideAlterConfigs } from '../settings/alter-configs.ts';
import { alterBrokerLogger } from '../settings/broker-logger-config.ts';
import { ConfigResourceType } from '../settings/config-resource.ts';
import { errorOutcome, SUCCESS, type Outcome } from '../settings/outcome.ts';
import { incrementalAlterConfigsGuard, createDeadLetterAuthorizer } from './access/config-guards.ts';
import { propose } from './propose.ts';
import { defineApi, type Services } from './services.ts';

export const incrementalAlterConfigs = defineApi<
  IncrementalAlterConfigsRequest,
  IncrementalAlterConfigsResponse
>({
  request: incrementalAlterConfigsRequest,
  response: incrementalAlterConfigsResponse,
guard: incrementalAlterConfigsGuard,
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
    const stored = resources.filter(({ resourceType }) => resourceType !== ConfigResourceType.BROKER_LOGGER);
    const { result, failure } = await propose(services, (image) =>
      decideAlterConfigs(image, stored, { config, brokerId, mode: 'incremental', validateOnly, authorizeDeadLetters }),
    );
    const outcomes = resources.map((resource) => {
      const { resourceType, resourceName } = resource;
      const outcome =
        resourceType === ConfigResourceType.BROKER_LOGGER
          ? alterLogger(services, resource, resources, validateOnly)
          : (result?.[stored.indexOf(resource)] ?? failure);
      return { resourceType, resourceName, ...outcome };
    });
    return newIncrementalAlterConfigsResponse({
      responses: outcomes.map((outcome) => newIncrementalResourceResponse(outcome)),
    });
  },
});

/**
 * The log level is not stored in the metadata. A change applies immediately, to this process only, until it
 * exits.
 */
function alterLogger(
  { brokerId, logger }: Services,
  resource: AlterConfigsResource,
  all: readonly AlterConfigsResource[],
  validateOnly: boolean,
): Outcome {
  const same = all.filter(
    ({ resourceType, resourceName }) =>
      resourceType === resource.resourceType && resourceName === resource.resourceName,
  );
  if (same.length > 1) return errorOutcome(ErrorCode.INVALID_REQUEST, 'Each resource must appear at most once.');
  const change = alterBrokerLogger(resource, brokerId);
  if ('errorCode' in change) return change;
  if (!validateOnly && change.level !== undefined) logger.level = change.level;
  return SUCCESS;
}
