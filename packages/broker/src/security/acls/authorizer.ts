// Evaluates ACLs as Kafka's StandardAuthorizer does. The first matching line decides:
//
//   super user                     -> allowed
//   a matching DENY                -> denied
//   a matching ALLOW               -> allowed
//   no ACL for the resource        -> `allow.everyone.if.no.acl.found`
//   otherwise                      -> denied
//
// An ACL matches a resource by literal name, wildcard (`*`) or prefix. Allowing READ, WRITE, DELETE or ALTER
// implies DESCRIBE. Allowing ALTER_CONFIGS implies DESCRIBE_CONFIGS. A DENY implies nothing.
//
// Invariants: a decision examines only the ACLs that match the resource.
import {
  AclOperation,
  EVERYONE,
  PatternType,
  PermissionType,
  WILDCARD,
  type AclBinding,
} from '../../image/acl-binding.ts';

/** The principal and host being authorized. */
export interface Subject {
  /** `User:name` */
  readonly principal: string;
  /** The IP address, without a port. */
  readonly host: string;
}

export interface AuthorizerRules {
  /**
   * Keyed by `aclKey`. The map comes from a metadata image and is compared by identity to decide when to
   * rebuild the index.
   */
  readonly acls: ReadonlyMap<string, AclBinding>;
  /** Entries have the form `User:name`. */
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
export interface Decision {
  readonly allowed: boolean;
  /** The deciding ACL, or the reason if no ACL decided. */
  readonly by: AclBinding | 'super-user' | 'no-rule-names-it' | 'no-rule-allows-it';
}

const SUPER_USER: Decision = { allowed: true, by: 'super-user' };
const NOT_ALLOWED: Decision = { allowed: false, by: 'no-rule-allows-it' };

/** The ACLs of one resource type, indexed by name. */
class RulesOfType {
  readonly literal = new Map<string, AclBinding[]>();
  readonly prefixed = new Map<string, AclBinding[]>();
  /** The distinct lengths of the prefixes. */
  readonly prefixLengths = new Set<number>();

  add(acl: AclBinding): void {
    const byName = acl.patternType === PatternType.PREFIXED ? this.prefixed : this.literal;
    if (acl.patternType === PatternType.PREFIXED) this.prefixLengths.add(acl.resourceName.length);
    const rules = byName.get(acl.resourceName);
    if (rules === undefined) byName.set(acl.resourceName, [acl]);
    else rules.push(acl);
  }

  /** Yields every ACL whose pattern matches the resource name. */
  *naming(name: string): Iterable<AclBinding> {
    yield* this.literal.get(name) ?? [];
    if (name !== WILDCARD) yield* this.literal.get(WILDCARD) ?? [];
    for (const length of this.prefixLengths) {
      if (length <= name.length) yield* this.prefixed.get(name.slice(0, length)) ?? [];
    }
  }

  *all(): Iterable<AclBinding> {
    for (const rules of this.literal.values()) yield* rules;
    for (const rules of this.prefixed.values()) yield* rules;
  }
}

export class Authorizer {
  readonly #rules: AuthorizerRules;
  readonly #byType = new Map<number, RulesOfType>();

  constructor(rules: AuthorizerRules) {
    this.#rules = rules;
    for (const acl of rules.acls.values()) {
      let ofType = this.#byType.get(acl.resourceType);
      if (ofType === undefined) this.#byType.set(acl.resourceType, (ofType = new RulesOfType()));
      ofType.add(acl);
    }
  }

  get rules(): AuthorizerRules {
    return this.#rules;
  }

  /** Returns true if the subject may perform `operation` on the resource. */
  mayDo(subject: Subject, operation: number, resourceType: number, name: string): boolean {
    return this.decide(subject, operation, resourceType, name).allowed;
  }

  /** Like `isAllowed`, but also returns the reason. */
  decide(subject: Subject, operation: number, resourceType: number, name: string): Decision {
    if (this.#rules.superUsers.has(subject.principal)) return SUPER_USER;
    let named = false;
    let allowing: AclBinding | undefined;
    for (const acl of this.#byType.get(resourceType)?.naming(name) ?? []) {
      named = true;
      if (!concerns(acl, subject)) continue;
      if (acl.permissionType === PermissionType.DENY) {
        if (acl.operation === operation || acl.operation === AclOperation.ALL)
          return { allowed: false, by: acl };
      } else if (allowing === undefined && allows(acl, operation)) allowing = acl;
    }
    if (allowing !== undefined) return { allowed: true, by: allowing };
    return named ? NOT_ALLOWED : { allowed: this.#rules.allowEveryoneIfNoAclFound, by: 'no-rule-names-it' };
  }

  /**
   * Returns true if the subject may perform `operation` on at least one resource of the type. For example, an
   * idempotent producer needs WRITE on any topic (KIP-679).
   */
  mayDoSomewhere(subject: Subject, operation: number, resourceType: number): boolean {
    if (this.#rules.superUsers.has(subject.principal)) return true;
    // Keep one DENY per resource pattern.
    const denied = new Map<string, AclBinding>();
    const allowed: AclBinding[] = [];
    for (const acl of this.#byType.get(resourceType)?.all() ?? []) {
      if (!concerns(acl, subject)) continue;
      if (acl.permissionType === PermissionType.DENY) {
        if (acl.operation === operation || acl.operation === AclOperation.ALL)
          denied.set(`${acl.patternType} ${acl.resourceName}`, acl);
      } else if (allows(acl, operation)) allowed.push(acl);
    }
    if (denied.values().some(isForEverything)) return false;
    if (this.#rules.allowEveryoneIfNoAclFound) return true;
    const denials = new RulesOfType();
    for (const denial of denied.values()) denials.add(denial);
    return allowed.some(
      (acl) => ![...denials.naming(acl.resourceName)].some((denial) => covers(denial, acl)),
    );
  }
}

function concerns(acl: AclBinding, { principal, host }: Subject): boolean {
  return (
    (acl.principal === principal || acl.principal === EVERYONE) &&
    (acl.host === host || acl.host === WILDCARD)
  );
}

function allows(acl: AclBinding, operation: number): boolean {
  if (acl.operation === operation || acl.operation === AclOperation.ALL) return true;
  if (operation === AclOperation.DESCRIBE) return IMPLIES_DESCRIBE.has(acl.operation);
  if (operation === AclOperation.DESCRIBE_CONFIGS) return IMPLIES_DESCRIBE_CONFIGS.has(acl.operation);
  return false;
}

function isForEverything(acl: AclBinding): boolean {
  return acl.patternType === PatternType.LITERAL && acl.resourceName === WILDCARD;
}

/** Returns true if `denial` matches every resource that `acl` matches. */
function covers(denial: AclBinding, acl: AclBinding): boolean {
  if (isForEverything(denial)) return true;
  if (isForEverything(acl)) return false;
  if (denial.patternType === PatternType.PREFIXED) return acl.resourceName.startsWith(denial.resourceName);
  return acl.patternType === PatternType.LITERAL && acl.resourceName === denial.resourceName;
}
