// Evaluates ACLs as Kafka's StandardAuthorizer does. The first row of this table that applies gives the
// result:
//
//   super user                     -> allowed
//   a matching DENY                -> denied
//   a matching ALLOW               -> allowed
//   no ACL for the resource        -> `allow.everyone.if.no.acl.found`
//   otherwise                      -> denied
//
// An ACL matches a resource by literal name, wildcard (`*`) or prefix. Allowing READ, WRITE, DELETE or ALTER
// implies DESCRIBE. Allowing ALTER_CONFIGS implies DESCRIBE_CONFIGS. A DENY implies nothing.
// The host of an ACL is an IP address, a CIDR range (KIP-1276) or the wildcard.
//
// Invariants:
// - A decision for one resource examines only the ACLs that match the resource.
// - A decision for any resource examines only the ACLs that match the principal.
import { addressBits, rangeBits } from './ip-address.ts';
import {
  AclOperation,
  WILDCARD_PRINCIPAL,
  PatternType,
  PermissionType,
  WILDCARD,
  type AclBinding,
} from './acl-binding.ts';
import { scheduleAccessChecks } from './schedule-access.ts';

/** The principal and host being authorized. */
export interface Subject {
  /** The principal, in the form `User:name`. */
  readonly principal: string;
  /** The IP address, without a port. */
  readonly host: string;
}

export interface AuthorizerConfig {
  /** All ACLs, keyed by `aclKey`. The map must not change. `update` replaces it. */
  readonly acls: ReadonlyMap<string, AclBinding>;
  /** The principals that bypass ACLs (`super.users`), each in the form `User:name`. */
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
  /** Whether the rules of schedule-access.ts apply, as in a Moldau broker. */
  readonly protectsSchedules?: boolean;
}

const IMPLIES_DESCRIBE: ReadonlySet<number> = new Set([
  AclOperation.DESCRIBE,
  AclOperation.READ,
  AclOperation.WRITE,
  AclOperation.DELETE,
  AclOperation.ALTER,
]);
const IMPLIES_DESCRIBE_CONFIGS: ReadonlySet<number> = new Set([
  AclOperation.DESCRIBE_CONFIGS,
  AclOperation.ALTER_CONFIGS,
]);

/** An authorization result and its reason. */
export interface AuthorizationDecision {
  readonly allowed: boolean;
  /** The ACL that determined the result, or a string that names the cause if no single ACL determined it. */
  readonly reason: AclBinding | 'super-user' | 'no-acl-found' | 'no-allow-acl';
}

const SUPER_USER: AuthorizationDecision = { allowed: true, reason: 'super-user' };
const NOT_ALLOWED: AuthorizationDecision = { allowed: false, reason: 'no-allow-acl' };

export class Authorizer {
  readonly #config: Omit<AuthorizerConfig, 'acls'>;
  #acls: AuthorizerConfig['acls'] | undefined;
  /** The indexed ACLs, in the order of their map. */
  #indexed: readonly AclBinding[] = [];
  /** The number of ACLs that were removed since the indexes were empty. */
  #removedCount = 0;
  readonly #byType = new Map<number, AclIndex>();
  readonly #byPrincipal = new AclGroups('principal');
  /** The address prefix of each ACL host that can match an address with a different spelling. */
  readonly #hostBits = new Map<string, string>();
  /** The last client address that was converted. A request needs many decisions for the same address. */
  #client: { readonly host: string; readonly bits: string | undefined } | undefined;

  constructor({ acls, ...config }: AuthorizerConfig) {
    this.#config = config;
    this.update(acls);
  }

  /**
   * Replaces the ACLs. Only the changes are indexed if the map keeps the objects and the order of the other
   * ACLs, as the map of a metadata image does.
   */
  update(acls: AuthorizerConfig['acls']): void {
    if (acls === this.#acls) return;
    const current = [...acls.values()];
    const removed: AclBinding[] = [];
    let kept = 0;
    for (const acl of this.#indexed) {
      if (acl === current[kept]) kept += 1;
      else removed.push(acl);
    }
    this.#removedCount += removed.length;
    // The hosts and prefix lengths of removed ACLs remain, until they could outnumber the others.
    if (this.#removedCount > kept) {
      for (const index of [this.#byType, this.#byPrincipal, this.#hostBits]) index.clear();
      this.#removedCount = kept = 0;
    } else {
      this.#byPrincipal.remove(removed);
      for (const [type, ofType] of Map.groupBy(removed, (acl) => acl.resourceType))
        this.#byType.get(type)!.remove(ofType);
    }
    for (const acl of current.slice(kept)) this.#add(acl);
    this.#acls = acls;
    this.#indexed = current;
  }

  #add(acl: AclBinding): void {
    let index = this.#byType.get(acl.resourceType);
    if (index === undefined) this.#byType.set(acl.resourceType, (index = new AclIndex()));
    index.add(acl);
    this.#byPrincipal.add(acl);
    if (this.#hostBits.has(acl.host) || !/[/:]/.test(acl.host)) return;
    const bits = rangeBits(acl.host) ?? addressBits(acl.host);
    if (bits !== undefined) this.#hostBits.set(acl.host, bits);
  }

  /** Returns the ACLs of all resource types and pattern types whose resource name is exactly `name`. */
  named(name: string): AclBinding[] {
    return [...this.#byType.values()].flatMap((index) => index.named(name));
  }

  /** Returns true if the subject may perform `operation` on the resource. */
  isAllowed(subject: Subject, operation: number, resourceType: number, name: string): boolean {
    return this.decide(subject, operation, resourceType, name).allowed;
  }

  /** Like `isAllowed`, but also returns the reason. */
  decide(subject: Subject, operation: number, resourceType: number, name: string): AuthorizationDecision {
    if (this.#config.superUsers.has(subject.principal)) return SUPER_USER;
    const checks =
      this.#config.protectsSchedules === true
        ? scheduleAccessChecks(operation, resourceType, name)
        : undefined;
    if (checks === undefined) return this.#match(subject, operation, resourceType, name);
    const decisions = checks.map((check) => this.#match(subject, ...check));
    return decisions.find(({ allowed }) => !allowed) ?? decisions[0]!;
  }

  #match(subject: Subject, operation: number, resourceType: number, name: string): AuthorizationDecision {
    let hasAcl = false;
    let allowingAcl: AclBinding | undefined;
    for (const acl of this.#byType.get(resourceType)?.matching(name) ?? []) {
      hasAcl = true;
      if (!this.#appliesTo(acl, subject)) continue;
      if (acl.permissionType === PermissionType.DENY) {
        if (acl.operation === operation || acl.operation === AclOperation.ALL)
          return { allowed: false, reason: acl };
      } else if (allowingAcl === undefined && allows(acl, operation)) allowingAcl = acl;
    }
    if (allowingAcl !== undefined) return { allowed: true, reason: allowingAcl };
    return hasAcl ? NOT_ALLOWED : { allowed: this.#config.allowEveryoneIfNoAclFound, reason: 'no-acl-found' };
  }

  /**
   * Returns true if the subject may perform `operation` on at least one resource of the type. For example, an
   * idempotent producer needs WRITE on any topic (KIP-679).
   */
  isAllowedOnAnyResource(subject: Subject, operation: number, resourceType: number): boolean {
    if (this.#config.superUsers.has(subject.principal)) return true;
    // Keep one DENY per resource pattern.
    const denied = new Map<string, AclBinding>();
    const allowed: AclBinding[] = [];
    const own = this.#byPrincipal.get(subject.principal);
    for (const acl of own.concat(this.#byPrincipal.get(WILDCARD_PRINCIPAL))) {
      if (acl.resourceType !== resourceType || !this.#appliesTo(acl, subject)) continue;
      if (acl.permissionType === PermissionType.DENY) {
        if (acl.operation === operation || acl.operation === AclOperation.ALL)
          denied.set(`${acl.patternType} ${acl.resourceName}`, acl);
      } else if (allows(acl, operation)) allowed.push(acl);
    }
    if (denied.values().some(isWildcard)) return false;
    if (this.#config.allowEveryoneIfNoAclFound) return true;
    const denials = new AclIndex();
    for (const denial of denied.values()) denials.add(denial);
    return allowed.some(
      (acl) => ![...denials.matching(acl.resourceName)].some((denial) => covers(denial, acl)),
    );
  }

  #appliesTo(acl: AclBinding, { principal, host }: Subject): boolean {
    if (acl.principal !== principal && acl.principal !== WILDCARD_PRINCIPAL) return false;
    if (acl.host === host || acl.host === WILDCARD) return true;
    const prefix = this.#hostBits.get(acl.host);
    if (prefix === undefined) return false;
    if (this.#client?.host !== host) this.#client = { host, bits: addressBits(host) };
    return this.#client.bits?.startsWith(prefix) === true;
  }
}

/** The ACLs of one resource type, indexed by name. */
class AclIndex {
  readonly #literal = new AclGroups('resourceName');
  readonly #prefixed = new AclGroups('resourceName');
  /** The distinct lengths of the prefixes. */
  readonly #prefixLengths = new Set<number>();

  add(acl: AclBinding): void {
    if (acl.patternType !== PatternType.PREFIXED) return this.#literal.add(acl);
    this.#prefixed.add(acl);
    this.#prefixLengths.add(acl.resourceName.length);
  }

  remove(acls: readonly AclBinding[]): void {
    this.#literal.remove(acls);
    this.#prefixed.remove(acls);
  }

  named(name: string): AclBinding[] {
    return this.#literal.get(name).concat(this.#prefixed.get(name));
  }

  /** Yields every ACL whose pattern matches the resource name. */
  *matching(name: string): Iterable<AclBinding> {
    yield* this.#literal.get(name);
    if (name !== WILDCARD) yield* this.#literal.get(WILDCARD);
    for (const length of this.#prefixLengths) {
      if (length <= name.length) yield* this.#prefixed.get(name.slice(0, length));
    }
  }
}

/** ACLs, grouped by the value of one field. */
class AclGroups {
  readonly #field: 'principal' | 'resourceName';
  readonly #groups = new Map<string, AclBinding[]>();

  constructor(field: 'principal' | 'resourceName') {
    this.#field = field;
  }

  get(value: string): readonly AclBinding[] {
    return this.#groups.get(value) ?? [];
  }

  add(acl: AclBinding): void {
    const group = this.#groups.get(acl[this.#field]);
    if (group === undefined) this.#groups.set(acl[this.#field], [acl]);
    else group.push(acl);
  }

  /** Scans each affected group once. ACLs that are in no group are ignored. */
  remove(acls: readonly AclBinding[]): void {
    const removed = new Set(acls);
    for (const value of new Set(acls.map((acl) => acl[this.#field]))) {
      const remaining = this.get(value).filter((acl) => !removed.has(acl));
      if (remaining.length > 0) this.#groups.set(value, remaining);
      else this.#groups.delete(value);
    }
  }

  clear(): void {
    this.#groups.clear();
  }
}

function allows(acl: AclBinding, operation: number): boolean {
  if (acl.operation === operation || acl.operation === AclOperation.ALL) return true;
  if (operation === AclOperation.DESCRIBE) return IMPLIES_DESCRIBE.has(acl.operation);
  if (operation === AclOperation.DESCRIBE_CONFIGS) return IMPLIES_DESCRIBE_CONFIGS.has(acl.operation);
  return false;
}

function isWildcard(acl: AclBinding): boolean {
  return acl.patternType === PatternType.LITERAL && acl.resourceName === WILDCARD;
}

/** Returns true if `denial` matches every resource that `acl` matches. */
function covers(denial: AclBinding, acl: AclBinding): boolean {
  if (isWildcard(denial)) return true;
  if (isWildcard(acl)) return false;
  if (denial.patternType === PatternType.PREFIXED) return acl.resourceName.startsWith(denial.resourceName);
  return acl.patternType === PatternType.LITERAL && acl.resourceName === denial.resourceName;
}
