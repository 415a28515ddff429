// The interface between the dispatcher and the API handlers. A handler receives a decoded request, calls the
// services and builds the response.
import type { Codec } from '@moldau/protocol';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { Clock, Random } from '@moldau/runtime';
import type { BrokerConfig } from '../config/broker-config.ts';
import { errorOutcome, type Outcome } from '../config/outcome.ts';
import type { GroupCoordinator } from '../coordinator/group/group-coordinator.ts';
import type { PartitionVerifier } from '../coordinator/transaction/partition-verifier.ts';
import type { TransactionCoordinator } from '../coordinator/transaction/transaction-coordinator.ts';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import type { AuditLog } from '../observability/audit-log.ts';
import type { ClientTelemetry } from '../observability/client-metrics/client-telemetry.ts';
import type { Logger } from '../observability/logger.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import type { Peers } from '../peers/peers.ts';
import type { CooperativeScheduler } from '../resources/cooperative-scheduler.ts';
import type { Decompressor } from '../resources/decompressor.ts';
import type { AccessControl } from '../security/acls/access-control.ts';
import type { ClientQuotas } from '../security/quotas/client-quotas.ts';
import type { MutationQuotas } from '../security/quotas/mutation-quotas.ts';
import type { SaslAuthenticator } from '../security/sasl/authenticator.ts';
import type { ShareGroupServices } from '../share/share-group-services.ts';
import type { PooledBuffer } from '../storage/buffer-pool.ts';
import type { LogStore } from '../storage/partition-log.ts';
import { type ChunkSpec, withChunking } from './chunking.ts';
import type { DelayedFetches } from './fetch/delayed-fetches.ts';
import type { FetchSessionCache } from './fetch/fetch-session.ts';
import { type Guard, withGuard } from './guard.ts';

// Some requests must be processed atomically, such as a subscription, an assignment or a filter. They cannot
// be split into chunks, so their arrays are limited to a length far above what any client sends.

/** Sorting this many names takes about 10 ms. */
export const MAX_UNCHUNKED_ELEMENTS = 20_000;

/** Returns an error if a top-level array of the request is too long, else undefined. */
export function checkArrayLengths(request: object): Outcome | undefined {
  for (const [name, list] of Object.entries(request)) {
    if (Array.isArray(list) && list.length > MAX_UNCHUNKED_ELEMENTS)
      return errorOutcome(
        ErrorCode.INVALID_REQUEST,
        `The request has ${list.length} ${name}; the limit is ${MAX_UNCHUNKED_ELEMENTS}.`,
      );
  }
  return undefined;
}

export interface Services {
  readonly brokerId: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly config: BrokerConfig;
  readonly metadata: MetadataStore;
  readonly partitions: PartitionManager;
  readonly logs: LogStore;
  /** The data directory, as shown to administrators. */
  readonly dataDirectory: string;
  /**
   * Returns false if the broker's lease may have expired. Another broker may then lead its partitions and
   * have appended to them.
   */
  readonly holdsLease: () => boolean;
  readonly groups: GroupCoordinator;
  readonly transactions: TransactionCoordinator;
  /** Share partitions, share sessions and the share coordinator. */
  readonly shares: ShareGroupServices;
  /** Verifies transactions with their coordinators, local or remote. */
  readonly partitionVerifier: PartitionVerifier;
  /** Sends requests to other brokers. */
  readonly peers: Peers;
  readonly fetchSessions: FetchSessionCache;
  readonly delayedFetches: DelayedFetches;
  /** ACL checks. */
  readonly access: AccessControl;
  readonly audit: AuditLog;
  readonly quotas: ClientQuotas;
  /** Shared by all brokers of the process. */
  readonly mutationQuotas: MutationQuotas;
  /** Shared by all brokers of the process. */
  readonly telemetry: ClientTelemetry;
  /**
   * Shared by all brokers of the process. A long-running handler yields through it, with `context.connection`
   * as the owner.
   */
  readonly scheduler: CooperativeScheduler;
  /** Shared by all brokers of the process. */
  readonly decompression: Decompressor;
  readonly logger: Logger;
}

/** Per-connection state. All requests of a connection see the same object. */
export interface ClientConnection {
  /** The client's port. */
  readonly port: number;
  /** The name of the listener that accepted the connection. */
  readonly listener: string;
  /** The connection's SASL state. */
  readonly authenticator: SaslAuthenticator;
  /** From ApiVersions (KIP-511). Undefined before that request, and for older clients. */
  software: { readonly name: string; readonly version: string } | undefined;
}

export interface RequestContext {
  readonly apiVersion: number;
  readonly clientId: string;
  /** The user name, without the `User:` prefix. */
  readonly principal: string;
  /** The size of the request, excluding its length prefix. */
  readonly requestBytes: number;
  /** The client's address in Kafka's format, such as `/127.0.0.1`. */
  readonly clientHost: string;
  readonly connection: ClientConnection;
  /** The pooled buffer that holds a Produce request. Code that keeps views of the request must retain it. */
  readonly memory: PooledBuffer | undefined;
  /**
   * Sets the response's throttle time and mutes the connection for that long. If called more than once, the
   * longest time wins.
   */
  throttle(ms: number): void;
  /**
   * Records the processing time so far against the request quota, applies the throttle and returns it in ms.
   * The dispatcher calls this for every request with a response. A handler calls it earlier if its response
   * depends on the result.
   */
  throttleForWork(): number;
  /**
   * Reserves memory before building a large response. Returns the bytes granted, which are fewer for a slow
   * client, or a promise if the pool is full. Releases the previous reservation.
   *
   * Pass 0 before waiting for something else. That releases the reservation and any large-request permit.
   */
  reserveResponseBytes(requestedBytes: number): number | Promise<number>;
  /** Calls back once when the connection closes. Returns a function that unsubscribes. */
  onClosed(callback: () => void): () => void;
  /**
   * Calls back once when the response has been sent or dropped. Buffers that the response references must not
   * change until then.
   */
  onSent(callback: () => void): void;
}

/** The definition of one API: its codecs, ACL check and handler. */
export interface Api<Request, Response> {
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
  /**
   * The ACL check, which runs if an authorizer is configured. Without a guard, the handler must do any checks
   * itself.
   */
  readonly guard?: Guard<Request, Response>;
  /** How to split a large request into chunks. The guard and the handler run once per chunk. */
  readonly chunking?: ChunkSpec | readonly ChunkSpec[];
  /** For a request that cannot be chunked: builds the error response if one of its arrays is too long. */
  readonly onArrayTooLong?: (error: Outcome) => Response;
  /**
   * Handles the request. Returns undefined if the client expects no response. Kafka errors belong in the
   * response. An exception is treated as a bug and closes the connection.
   */
  handle(
    services: Services,
    context: RequestContext,
    request: Request,
  ): Response | undefined | Promise<Response | undefined>;
}

/** An Api with its types erased, as the dispatcher uses it. */
export type AnyApi = Omit<Api<unknown, unknown>, 'guard' | 'chunking' | 'onArrayTooLong'>;

/** Wraps an API's handler with its guard and its chunking or length check, and erases its types. */
export function defineApi<Request, Response>(api: Api<Request, Response>): AnyApi {
  const { guard, chunking, onArrayTooLong } = api;
  const guardedApi: AnyApi = guard === undefined ? api : withGuard(api, guard);
  if (chunking !== undefined) return withChunking(guardedApi, [chunking].flat());
  if (onArrayTooLong === undefined) return guardedApi;
  return {
    ...guardedApi,
    handle(services, context, request) {
      const error = checkArrayLengths(request as object);
      return error === undefined ? guardedApi.handle(services, context, request) : onArrayTooLong(error);
    },
  };
}
