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

/** The principal and host being authorized. */
export interface Subject {
  /** The principal, in the form `User:name`. */
  readonly principal: string;
  /** The IP address, without a port. */
  readonly host: string;
}

export interface AuthorizerConfig {
  /**
   * All ACLs, keyed by `aclKey`. The map comes from a metadata image. AccessControl creates a new Authorizer
   * whenever the image holds a different map object.
   */
  readonly acls: ReadonlyMap<string, AclBinding>;
  /** The principals that bypass ACLs (`super.users`), each in the form `User:name`. */
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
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
  readonly #config: AuthorizerConfig;
  readonly #byType = new Map<number, AclIndex>();
  /** Built on first use, because only `isAllowedOnAnyResource` needs it. */
  #byPrincipal: ReadonlyMap<string, readonly AclBinding[]> | undefined;
  /** The address prefix of each ACL host that can match an address with a different spelling. */
  readonly #hostBits = new Map<string, string>();
  /** The last client address that was converted. A request needs many decisions for the same address. */
  #client: { readonly host: string; readonly bits: string | undefined } | undefined;

  constructor(config: AuthorizerConfig) {
    this.#config = config;
    for (const acl of config.acls.values()) {
      let index = this.#byType.get(acl.resourceType);
      if (index === undefined) this.#byType.set(acl.resourceType, (index = new AclIndex()));
      index.add(acl);
      if (this.#hostBits.has(acl.host) || !/[/:]/.test(acl.host)) continue;
      const bits = rangeBits(acl.host) ?? addressBits(acl.host);
      if (bits !== undefined) this.#hostBits.set(acl.host, bits);
    }
  }

  get config(): AuthorizerConfig {
    return this.#config;
  }

  /** Returns true if the subject may perform `operation` on the resource. */
  isAllowed(subject: Subject, operation: number, resourceType: number, name: string): boolean {
    return this.decide(subject, operation, resourceType, name).allowed;
  }

  /** Like `isAllowed`, but also returns the reason. */
  decide(subject: Subject, operation: number, resourceType: number, name: string): AuthorizationDecision {
    if (this.#config.superUsers.has(subject.principal)) return SUPER_USER;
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
    const byPrincipal = (this.#byPrincipal ??= Map.groupBy(
      this.#config.acls.values(),
      (acl) => acl.principal,
    ));
    const own = byPrincipal.get(subject.principal) ?? [];
    for (const acl of own.concat(byPrincipal.get(WILDCARD_PRINCIPAL) ?? [])) {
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
  readonly literal = new Map<string, AclBinding[]>();
  readonly prefixed = new Map<string, AclBinding[]>();
  /** The distinct lengths of the prefixes. */
  readonly prefixLengths = new Set<number>();

  add(acl: AclBinding): void {
    const byName = acl.patternType === PatternType.PREFIXED ? this.prefixed : this.literal;
    if (acl.patternType === PatternType.PREFIXED) this.prefixLengths.add(acl.resourceName.length);
    const bindings = byName.get(acl.resourceName);
    if (bindings === undefined) byName.set(acl.resourceName, [acl]);
    else bindings.push(acl);
  }

  /** Yields every ACL whose pattern matches the resource name. */
  *matching(name: string): Iterable<AclBinding> {
    yield* this.literal.get(name) ?? [];
    if (name !== WILDCARD) yield* this.literal.get(WILDCARD) ?? [];
    for (const length of this.prefixLengths) {
      if (length <= name.length) yield* this.prefixed.get(name.slice(0, length)) ?? [];
    }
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
