// CreateAcls, DeleteAcls and DescribeAcls.
import {
  createAclsRequest,
  createAclsResponse,
  newAclCreationResult,
  newCreateAclsResponse,
  type CreateAclsRequest,
  type CreateAclsResponse,
} from '@moldau/protocol/generated/create-acls.ts';
import { createAcls as decideCreateAcls } from '../security/acls/alter-acls.ts';
import type { Outcome } from '../settings/outcome.ts';
import { checkAlterAcls } from './acls-allowed.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

export const createAcls = defineApi<CreateAclsRequest, CreateAclsResponse>({
  request: createAclsRequest,
  response: createAclsResponse,
  chunking: {
    levels: [{ requestField: 'creations', responseField: 'results', keyFields: undefined }],
    size: 500,
  },
  async handle(services, context, request) {
    const bindings = request.creations.map(({ resourcePatternType, ...binding }) => ({
      ...binding,
      patternType: resourcePatternType,
    }));
    const results = (outcomes: readonly Outcome[]) =>
      newCreateAclsResponse({
        results: outcomes.map(({ errorCode, errorMessage }) =>
          newAclCreationResult({ errorCode, errorMessage }),
        ),
      });
    const denied = checkAlterAcls(services, context);
    if (denied !== undefined) return results(bindings.map(() => denied));
    const { result, failure } = await propose(services, (image) => decideCreateAcls(image, bindings));
    return results(result ?? bindings.map(() => failure));
  },
});
