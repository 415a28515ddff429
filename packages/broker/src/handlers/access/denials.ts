import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation, ResourceType } from '../../image/acl-binding.ts';
import type { Actor, AuditLog } from '../../telemetry/audit.ts';
import { enumName } from '../audit/changes.ts';

/** Per request. Further denials appear in the response but are not audited. */
const MAX_RECORDED_DENIALS = 20;
/** The maximum number of response objects searched for authorization errors. */
const MAX_SEARCHED_OBJECTS = 2000;

const AUTHORIZATION_ERROR_BY_RESOURCE: Readonly<Record<number, ErrorCode>> = {
  [ResourceType.TOPIC]: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  [ResourceType.GROUP]: ErrorCode.GROUP_AUTHORIZATION_FAILED,
  [ResourceType.CLUSTER]: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  [ResourceType.TRANSACTIONAL_ID]: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
};
const AUTHORIZATION_ERRORS: ReadonlySet<unknown> = new Set(Object.values(AUTHORIZATION_ERROR_BY_RESOURCE));

interface Denial {
  readonly operation: number;
  readonly resourceType: number;
  readonly name: string;
}

/**
 * Collects a guard's failed ACL checks, and audits those that caused an authorization error in the response.
 * A failed check alone is not a denial, because some requests need only one of two permissions.
 */
export class DenialRecorder {
  /** Allocated lazily, because most requests have no denials. */
  #recorded: Denial[] | undefined;
  #closed = false;

  record(operation: number, resourceType: number, name: string): void {
    if (this.#closed || (this.#recorded?.length ?? 0) >= MAX_RECORDED_DENIALS) return;
    (this.#recorded ??= []).push({ operation, resourceType, name });
  }

  close(): void {
    this.#closed = true;
  }

  writeToAudit(audit: AuditLog, actor: Actor, response: unknown): void {
    if (this.#recorded === undefined) return;
    const found = findAuthorizationErrors(response);
    for (const { operation, resourceType, name } of this.#recorded) {
      if (found.has(AUTHORIZATION_ERROR_BY_RESOURCE[resourceType]))
        audit.denied(
          actor,
          enumName(AclOperation, operation),
          `${enumName(ResourceType, resourceType)} ${name}`,
        );
    }
  }
}

/** Returns the authorization error codes that occur in a response. */
function findAuthorizationErrors(response: unknown): ReadonlySet<unknown> {
  const found = new Set<unknown>();
  const stack: unknown[] = [response];
  for (let searched = 0; stack.length > 0 && searched < MAX_SEARCHED_OBJECTS; searched += 1) {
    const value = stack.pop();
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue;
    for (const [field, item] of Object.entries(value)) {
      if (typeof item === 'object') stack.push(item);
      else if (/[eE]rrorCode$/.test(field) && AUTHORIZATION_ERRORS.has(item)) found.add(item);
    }
  }
  return found;
}
