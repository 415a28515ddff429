// Request handlers check ACLs through this module. Every check uses the latest metadata. As in Kafka,
// everything is allowed if no authorizer is configured (`authorizer.class.name` is empty by default).
import { BUILT_IN_CONNECT, ERASURES_TOPIC, SERVICES_TOPIC } from '@moldau/protocol';
import {
  AclOperation,
  CLUSTER_NAME,
  PatternType,
  ResourceType,
  type AclBinding,
  Authorizer,
  type Subject,
} from '@moldau/protocol/acls';
import { SINKS_TOPIC } from '@moldau/protocol/records/sink-list';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';

export interface AccessConfig {
  readonly authorizerEnabled: boolean;
  /** The principals that bypass ACLs (`super.users`), each in the form `User:name`. */
  readonly superUsers: ReadonlySet<string>;
  readonly allowEveryoneIfNoAclFound: boolean;
  readonly schemaRegistry?: { readonly topic: string };
}

/**
 * The principal of this cluster's brokers, which bypasses ACLs. No user can authenticate as this principal,
 * because user names cannot be empty.
 */
export const BROKER_PRINCIPAL = '';

const DESCRIBES: readonly number[] = [AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS];
const READS: readonly number[] = [AclOperation.READ, ...DESCRIBES];
const ADMIN_TOPICS: readonly string[] = [
  BUILT_IN_CONNECT.configTopic,
  BUILT_IN_CONNECT.statusTopic,
  SERVICES_TOPIC,
];

/** The client that is being authorized. RequestContext satisfies this interface. */
export interface Client {
  /** The user name, without the `User:` prefix. */
  readonly principal: string;
  /** The client's address in Kafka's format, such as `/127.0.0.1`. */
  readonly clientHost: string;
}

export class AccessControl {
  readonly #config: AccessConfig;
  readonly #acls: () => ReadonlyMap<string, AclBinding>;
  #authorizer: Authorizer | undefined;

  /** @param acls returns the current ACLs */
  constructor(config: AccessConfig, acls: () => ReadonlyMap<string, AclBinding>) {
    this.#config = config;
    this.#acls = acls;
  }

  /** True if an authorizer is configured. */
  get enabled(): boolean {
    return this.#config.authorizerEnabled;
  }

  /** Returns true if the client may perform `operation` (an AclOperation) on the resource. */
  isAllowed(client: Client, operation: number, resourceType: number, name: string): boolean {
    if (!this.enabled || client.principal === BROKER_PRINCIPAL) return true;
    if (this.#isReserved(client, operation, resourceType, name)) return false;
    if (client.principal === BUILT_IN_CONNECT.user) return true;
    const isAllowedOn = (resource: string): boolean =>
      this.#current.isAllowed(toSubject(client), operation, resourceType, resource);
    // A client that decides where connectors resume may also list them, so a sink needs no further ACL.
    const isSinkList = name === SINKS_TOPIC && resourceType === ResourceType.TOPIC;
    return isAllowedOn(name) || (isSinkList && isAllowedOn('connect-offsets'));
  }

  /** Returns true if the client has the CREATE permission on the cluster or on the topic. */
  canCreateTopic(client: Client, name: string): boolean {
    if (this.enabled && this.#isReserved(client, AclOperation.CREATE, ResourceType.TOPIC, name)) return false;
    return (
      this.#isAllowedOnCluster(client, AclOperation.CREATE) ||
      this.isAllowed(client, AclOperation.CREATE, ResourceType.TOPIC, name)
    );
  }

  /** Returns true if the client may perform `operation` on at least one resource of the type. */
  isAllowedOnAnyResource(client: Client, operation: number, resourceType: number): boolean {
    if (!this.enabled || client.principal === BROKER_PRINCIPAL) return true;
    if (client.principal === BUILT_IN_CONNECT.user) return true;
    return this.#current.isAllowedOnAnyResource(toSubject(client), operation, resourceType);
  }

  /** Returns an index of `acls`, or undefined if they are not the current ACLs. */
  indexOf(acls: ReadonlyMap<string, AclBinding>): Pick<Authorizer, 'named'> | undefined {
    return acls === this.#acls() ? this.#current : undefined;
  }

  /**
   * The built-in worker and `moldau apply` act on the records of ADMIN_TOPICS with an administrator's
   * permissions, and a member of the worker's group can take all its tasks. A wildcard ACL is therefore not
   * enough. The config topic also holds secrets. CLUSTER_ACTION lets a full mirror read it.
   */
  #isReserved(client: Client, operation: number, resourceType: number, name: string): boolean {
    if (resourceType === ResourceType.TOPIC) {
      const target = scheduleTargetOf(name);
      if (target !== undefined) return this.#needsExactAcl(target) || ADMIN_TOPICS.includes(target);
      if (this.#needsExactAcl(name))
        return !READS.includes(operation) && !this.#hasExactAcl(client, operation, name);
      if (!ADMIN_TOPICS.includes(name)) return false;
      const mayRead =
        name !== BUILT_IN_CONNECT.configTopic ||
        this.#isAllowedOnCluster(client, AclOperation.CLUSTER_ACTION);
      if (mayRead && READS.includes(operation)) return false;
    } else {
      const isWorkerGroup = resourceType === ResourceType.GROUP && name === BUILT_IN_CONNECT.group;
      if (!isWorkerGroup || DESCRIBES.includes(operation)) return false;
    }
    return !this.#isAllowedOnCluster(client, AclOperation.ALTER);
  }

  /** A change of these topics can erase the data or the schemas of any other, so no pattern allows one. */
  #needsExactAcl(topic: string): boolean {
    return topic === ERASURES_TOPIC || topic === this.#config.schemaRegistry?.topic;
  }

  #hasExactAcl(client: Client, operation: number, topic: string): boolean {
    const literal = this.#current.named(topic).filter((acl) => acl.patternType === PatternType.LITERAL);
    const acls = new Map(literal.map((acl, index) => [String(index), acl]));
    const authorizer = new Authorizer({ ...this.#config, acls, allowEveryoneIfNoAclFound: false });
    return (
      authorizer.isAllowed(toSubject(client), operation, ResourceType.TOPIC, topic) ||
      this.#isAllowedOnCluster(client, AclOperation.ALTER)
    );
  }

  #isAllowedOnCluster(client: Client, operation: number): boolean {
    return this.isAllowed(client, operation, ResourceType.CLUSTER, CLUSTER_NAME);
  }

  get #current(): Authorizer {
    const acls = this.#acls();
    const { superUsers, allowEveryoneIfNoAclFound } = this.#config;
    this.#authorizer ??= new Authorizer({
      acls,
      superUsers,
      allowEveryoneIfNoAclFound,
      protectsSchedules: true,
    });
    this.#authorizer.update(acls);
    return this.#authorizer;
  }
}

function toSubject({ principal, clientHost }: Client): Subject {
  const host = clientHost.startsWith('/') ? clientHost.slice(1) : clientHost;
  return { principal: `User:${principal}`, host };
}
