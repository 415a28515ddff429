// Computes the metadata changes for CreateAcls and DeleteAcls. Each ACL or filter succeeds or fails
// independently. Error codes and messages follow Kafka.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  aclKey,
  AclOperation,
  CLUSTER_NAME,
  PatternType,
  PermissionType,
  ResourceType,
  type AclBinding,
} from '../../image/acl-binding.ts';
import type { MetadataChange } from '../../image/change.ts';
import type { MetadataImage } from '../../image/image.ts';
import { refusal, SUCCESS, type Outcome } from '../../settings/outcome.ts';
import { aclFilterProblem, isKnown, matchesFilter, type AclFilter } from './acl-filter.ts';

/** Per cluster. Every ACL is held in memory and in metadata snapshots. */
export const MAX_ACLS = 100_000;
/**
 * The maximum number of filter-to-ACL comparisons per request. It allows five filters that each scan all
 * ACLs.
 */
const MAX_LOOKS = 5 * MAX_ACLS;
/** The maximum length of a resource name, principal or host. */
const MAX_TEXT_LENGTH = 32_767;

export interface DeletedAcls extends Outcome {
  readonly deleted: readonly AclBinding[];
}

interface Decision<Answer> {
  readonly changes: readonly MetadataChange[];
  readonly answer: readonly Answer[];
}

/** For `MetadataStore.propose`. Returns one result per ACL. Creating an existing ACL succeeds. */
export function createAcls(image: MetadataImage, bindings: readonly AclBinding[]): Decision<Outcome> {
  const added = new Map<string, AclBinding>();
  const answer = bindings.map((acl): Outcome => {
    const problem = bindingProblem(acl);
    if (problem !== undefined) return refusal(ErrorCode.INVALID_REQUEST, problem);
    const key = aclKey(acl);
    if (image.acls.has(key) || added.has(key)) return SUCCESS;
    if (image.acls.size + added.size >= MAX_ACLS)
      return refusal(
        ErrorCode.POLICY_VIOLATION,
        `Cannot create the ACL: the cluster has reached its limit of ${MAX_ACLS} ACLs.`,
      );
    added.set(key, acl);
    return SUCCESS;
  });
  return { changes: changesOf([...added.values()], []), answer };
}

/**
 * For `MetadataStore.propose`. Returns one result per filter. An ACL that matches several filters appears in
 * each result.
 */
export function deleteAcls(image: MetadataImage, filters: readonly AclFilter[]): Decision<DeletedAcls> {
  const removed = new Map<string, AclBinding>();
  // Most filters name a resource, so index by name to avoid full scans.
  const byName =
    filters.length > 1 ? Map.groupBy(image.acls.values(), ({ resourceName }) => resourceName) : undefined;
  const all = [...image.acls.values()];
  let looks = 0;
  const answer = filters.map((filter): DeletedAcls => {
    const problem = aclFilterProblem(filter);
    if (problem !== undefined) return { ...refusal(ErrorCode.INVALID_REQUEST, problem), deleted: [] };
    const named = filter.patternType === PatternType.MATCH ? null : filter.resourceName;
    const rules = named === null || byName === undefined ? all : (byName.get(named) ?? []);
    looks += rules.length;
    if (looks > MAX_LOOKS) return { ...TOO_MANY_FILTERS, deleted: [] };
    const deleted = rules.filter((acl) => matchesFilter(filter, acl));
    for (const acl of deleted) removed.set(aclKey(acl), acl);
    return { ...SUCCESS, deleted };
  });
  return { changes: changesOf([], [...removed.values()]), answer };
}

const TOO_MANY_FILTERS = refusal(
  ErrorCode.POLICY_VIOLATION,
  'The filters in this request must be compared with too many ACLs. Send fewer filters at a time.',
);

function changesOf(added: readonly AclBinding[], removed: readonly AclBinding[]): readonly MetadataChange[] {
  return added.length + removed.length === 0 ? [] : [{ kind: 'acls-changed', added, removed }];
}

function bindingProblem(acl: AclBinding): string | undefined {
  const { resourceType, resourceName, patternType, principal, host, operation, permissionType } = acl;
  if (resourceType === ResourceType.CLUSTER && resourceName !== CLUSTER_NAME)
    return `The only valid name for the CLUSTER resource is ${CLUSTER_NAME}`;
  if (resourceName === '') return 'Invalid empty resource name';
  if (!isKnown(resourceType, ResourceType) || resourceType === ResourceType.ANY)
    return `Invalid resourceType ${nameOf(resourceType, ResourceType)}`;
  if (patternType !== PatternType.LITERAL && patternType !== PatternType.PREFIXED)
    return `Invalid patternType ${nameOf(patternType, PatternType)}`;
  if (!isKnown(operation, AclOperation) || operation === AclOperation.ANY)
    return `Invalid operation ${nameOf(operation, AclOperation)}`;
  if (permissionType !== PermissionType.ALLOW && permissionType !== PermissionType.DENY)
    return `Invalid permissionType ${nameOf(permissionType, PermissionType)}`;
  if (!principal.includes(':'))
    return `Could not parse principal from \`${principal}\` (no colon is present separating the principal type from the principal name)`;
  if (host === '') return 'Invalid empty host';
  const longest = Math.max(resourceName.length, principal.length, host.length);
  if (longest > MAX_TEXT_LENGTH)
    return `A name of ${longest} characters is too long; the limit is ${MAX_TEXT_LENGTH}.`;
  return undefined;
}

function nameOf(code: number, codes: Readonly<Record<string, number>>): string {
  return Object.entries(codes).find(([, known]) => known === code)?.[0] ?? 'UNKNOWN';
}
