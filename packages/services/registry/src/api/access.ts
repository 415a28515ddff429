// The interfaces through which the REST API authorizes, audits and counts requests. The server implements
// them.

export interface Caller {
  /** The authenticated user. Undefined if authentication is off. */
  readonly user: string | undefined;
  readonly clientAddress: string;
}

/** Identifies a client for fair queues and for limits. */
export const ownerOf = ({ user, clientAddress }: Caller): string => user ?? clientAddress;

/** The Kafka ACL operation that a route requires. */
export type Operation = 'READ' | 'WRITE' | 'DELETE' | 'DESCRIBE' | 'DESCRIBE_CONFIGS' | 'ALTER_CONFIGS';

/**
 * Returns true if the caller may perform the operation. A list calls it once for each subject.
 *
 * @param subject a subject, qualified as `:.context:name` outside the default context. Undefined stands for
 *   the registry itself: the config or mode of a whole context, and the deletion of a context.
 */
export type Permissions = (operation: Operation, subject: string | undefined) => boolean;

/** Called once for each request. */
export type Authorizer = (caller: Caller) => Permissions | Promise<Permissions>;

/** A denied request, or a request that changed the registry. */
export interface AuditEntry {
  readonly caller: Caller;
  /** The name of the route, such as `RegisterSchema`. */
  readonly action: string;
  readonly operation: Operation;
  readonly subject: string | undefined;
  readonly outcome: 'changed' | 'denied';
  /** Describes a change, for example with the id and the version. It never contains the text of a schema. */
  readonly details?: Readonly<Record<string, unknown>>;
}

export type AuditSink = (entry: AuditEntry) => void;

/** Called after each request. `action` is the name of the route, or `Unknown` if no route matched. */
export type RequestObserver = (action: string, status: number, durationMs: number) => void;
