import {
  deleteAclsRequest,
  deleteAclsResponse,
  newDeleteAclsFilterResult,
  newDeleteAclsMatchingAcl,
  newDeleteAclsResponse,
  type DeleteAclsFilter,
  type DeleteAclsRequest,
  type DeleteAclsResponse,
} from '@moldau/protocol/generated/delete-acls.ts';
import type { AclFilter } from '../security/acls/acl-filter.ts';
import { deleteAcls as decideDeleteAcls, type DeletedAcls } from '../security/acls/alter-acls.ts';
import { checkAlterAcls } from './acls-allowed.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

export const deleteAcls = defineApi<DeleteAclsRequest, DeleteAclsResponse>({
  request: deleteAclsRequest,
  response: deleteAclsResponse,
  chunking: { levels: [{ requestField: 'filters', responseField: 'filterResults', keyFields: undefined }], size: 5000 },
  async handle(services, context, request) {
    const filters = request.filters.map(toAclFilter);
    const results = (outcomes: readonly DeletedAcls[]) =>
      newDeleteAclsResponse({
        filterResults: outcomes.map(({ errorCode, errorMessage, deleted }) =>
          newDeleteAclsFilterResult({
            errorCode,
            errorMessage,
            matchingAcls: deleted.map((acl) => newDeleteAclsMatchingAcl({ ...acl, errorMessage: null })),
          }),
        ),
      });
    const denied = checkAlterAcls(services, context);
    if (denied !== undefined) return results(filters.map(() => ({ ...denied, deleted: [] })));
    const { result, failure } = await propose(services, (image) => decideDeleteAcls(image, filters));
    return results(result ?? filters.map(() => ({ ...failure, deleted: [] })));
  },
});

function toAclFilter(filter: DeleteAclsFilter): AclFilter {
  return {
    resourceType: filter.resourceTypeFilter,
    resourceName: filter.resourceNameFilter,
    patternType: filter.patternTypeFilter,
    principal: filter.principalFilter,
    host: filter.hostFilter,
    operation: filter.operation,
    permissionType: filter.permissionType,
  };
}
