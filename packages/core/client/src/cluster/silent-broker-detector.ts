// Ends the wait for a broker whose machine has failed. Such a broker closes no connection, so its requests
// would wait for `requestTimeout`, although the cluster has long moved its partitions.
//
// While any request is overdue, the detector asks the brokers in turn which brokers the cluster has. It uses
// connections of its own, because a Metadata request on another one could wait behind the overdue request.
//
// Invariants:
// - The detector sends nothing while all responses are on time, or if the client knows only one broker.
// - A slow broker keeps its connections for as long as the cluster lists it.

import {
  metadataRequest,
  metadataResponse,
  type MetadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/messages/metadata';
import type { Timer } from '@moldau/runtime';
import { Deadlines } from '../connection/deadlines.ts';
import { PendingRequest } from '../connection/pending-request.ts';
import type { KafkaError } from '../errors/kafka-error.ts';
import type { BrokerPool } from './broker-pool.ts';
import type { BrokerResponse, Cluster } from './cluster.ts';

/** A request is overdue after this time, in addition to the time for which the broker may hold it. */
const OVERDUE_MS = 2000;
const PROBE_INTERVAL_MS = 400;
const PROBE_TIMEOUT_MS = 2000;
/** In version 0, an empty list requests all topics. */
const PROBE_OPTIONS = { minVersion: 1 };

export interface SilentBrokerDetectorOptions {
  readonly cluster: Pick<Cluster, 'clock' | 'image' | 'refreshMetadata'>;
  readonly brokers: BrokerPool;
  /** Returns the client's requests that have not settled. */
  pendingRequests(): Iterable<PendingRequest>;
}

export class SilentBrokerDetector {
  readonly #options: SilentBrokerDetectorOptions;
  readonly #probes: Deadlines;
  #probeCount = 0;
  #timer: Timer | undefined;
  #timerAt = Infinity;

  constructor(options: SilentBrokerDetectorOptions) {
    this.#options = options;
    this.#probes = new Deadlines(options.cluster.clock);
  }

  /** Call it for each new request. */
  watch(request: PendingRequest): void {
    const at = overdueAt(request);
    if (at < this.#timerAt && this.#options.brokers.known.size > 1) this.#arm(at);
  }

  close(createError: () => KafkaError): void {
    this.#timer?.cancel();
    this.#probes.close(createError);
  }

  #arm(at: number): void {
    const { clock } = this.#options.cluster;
    this.#timer?.cancel();
    this.#timerAt = at;
    this.#timer = clock.setTimer(Math.max(0, at - clock.monotonic()), () => this.#check());
  }

  #check(): void {
    const now = this.#options.cluster.clock.monotonic();
    this.#timerAt = Infinity;
    let earliest = Infinity;
    for (const request of this.#options.pendingRequests()) earliest = Math.min(earliest, overdueAt(request));
    if (earliest <= now) {
      this.#arm(now + PROBE_INTERVAL_MS);
      this.#probe(now);
    } else if (earliest < Infinity) this.#arm(earliest);
  }

  #probe(now: number): void {
    const { brokers } = this.#options;
    const ids = [...brokers.known.keys()];
    if (ids.length === 0) return;
    const request = new PendingRequest(
      metadataRequest,
      metadataResponse,
      newMetadataRequest({ topics: [] }),
      now + PROBE_TIMEOUT_MS,
      PROBE_TIMEOUT_MS,
      PROBE_OPTIONS,
      // A connection is in the middle of its response here, so it must not be closed yet.
      ({ message }: BrokerResponse<MetadataResponse>) => queueMicrotask(() => this.#onResponse(message)),
      // The next probe goes to another broker.
      () => {},
    );
    this.#probes.add(request);
    brokers.submit(ids[this.#probeCount++ % ids.length]!, 'probe', request);
  }

  #onResponse({ clusterId, brokers: listed }: MetadataResponse): void {
    const { cluster, brokers } = this.#options;
    // A broker that is starting lists no brokers.
    if (clusterId !== cluster.image.clusterId || listed.length === 0) return;
    if (brokers.disconnectAllBut(new Set(listed.map(({ nodeId }) => nodeId))))
      cluster.refreshMetadata().catch(() => {});
  }
}

function overdueAt({ deadline, timeout, brokerWaitMs }: PendingRequest): number {
  return deadline - timeout + brokerWaitMs + OVERDUE_MS;
}
