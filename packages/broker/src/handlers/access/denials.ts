import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import { AclOperation, ResourceType } from '../../image/acl-binding.ts';
import type { Actor, Audit } from '../../telemetry/audit.ts';
import { wordOf } from '../audit/changes.ts';

/** Per request. Further denials appear in the response but are not audited. */
const MAX_NOTED = 20;
/** The maximum number of response objects searched for authorization errors. */
const MAX_SEARCHED = 2000;

const REFUSED_BY: Readonly<Record<number, ErrorCode>> = {
  [ResourceType.TOPIC]: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
  [ResourceType.GROUP]: ErrorCode.GROUP_AUTHORIZATION_FAILED,
  [ResourceType.CLUSTER]: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
  [ResourceType.TRANSACTIONAL_ID]: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
};
const REFUSALS: ReadonlySet<unknown> = new Set(Object.values(REFUSED_BY));

interface Denial {
  readonly operation: number;
  readonly resourceType: number;
  readonly name: string;
}

/**
 * Collects a guard's failed ACL checks, and audits those that caused an authorization error in the response.
 * A failed check alone is not a denial, because some requests need only one of two permissions.
 */
export class Denials {
  /** Allocated lazily, because most requests have no denials. */
  #noted: Denial[] | undefined;
  #closed = false;

  note(operation: number, resourceType: number, name: string): void {
    if (this.#closed || (this.#noted?.length ?? 0) >= MAX_NOTED) return;
    (this.#noted ??= []).push({ operation, resourceType, name });
  }

  close(): void {
    this.#closed = true;
  }

  tell(audit: Audit, actor: Actor, answer: unknown): void {
    if (this.#noted === undefined) return;
    const found = refusalsIn(answer);
    for (const { operation, resourceType, name } of this.#noted) {
      if (found.has(REFUSED_BY[resourceType]))
        audit.refused(
          actor,
          wordOf(AclOperation, operation),
          `${wordOf(ResourceType, resourceType)} ${name}`,
        );
    }
  }
}

/** Returns the authorization error codes that occur in a response. */
function refusalsIn(answer: unknown): ReadonlySet<unknown> {
  const found = new Set<unknown>();
  const open: unknown[] = [answer];
  for (let searched = 0; open.length > 0 && searched < MAX_SEARCHED; searched += 1) {
    const value = open.pop();
    if (typeof value !== 'object' || value === null || value instanceof Uint8Array) continue;
    for (const [field, item] of Object.entries(value)) {
      if (typeof item === 'object') open.push(item);
      else if (/[eE]rrorCode$/.test(field) && REFUSALS.has(item)) found.add(item);
    }
  }
  return found;
}
