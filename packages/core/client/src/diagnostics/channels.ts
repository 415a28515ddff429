// The client's `node:diagnostics_channel` events, used by @moldau/otel and by tests.
//
// `tracing:moldau.<name>:start|end|asyncStart|asyncEnd|error` trace an operation and share one mutable
// context object. `moldau.<name>` channels publish one message per event.
//
// Invariants: without subscribers, no context is built and nothing is published.

import { channel, tracingChannel, type Channel, type TracingChannel } from 'node:diagnostics_channel';

/** Traces one request, from the write to the response. */
export interface RequestContext {
  readonly clientId: string;
  /** The API name, such as `Produce`. */
  readonly api: string;
  readonly version: number;
  readonly broker: number;
  readonly host: string;
  readonly port: number;
  readonly correlationId: number;
  readonly requestBytes: number;
  responseBytes?: number;
  error?: unknown;
}

/** Traces one record, from `send()` to its acknowledgement. */
export interface SendContext {
  readonly clientId: string;
  readonly topic: string;
  readonly key: Uint8Array | null;
  /** Serialized size of the key and value, in bytes. */
  readonly bytes: number;
  /** Whether the value is null. */
  readonly tombstone: boolean;
  /**
   * The record's headers. A subscriber is allowed to append headers at `start`, for example the trace
   * context.
   */
  readonly headers: { key: string; value: Uint8Array | null }[];
  readonly transactionalId: string | undefined;
  partition?: number;
  offset?: number;
  error?: unknown;
}

/**
 * Traces the processing of one record. The trace ends when the `run()` handler returns, a share consumer
 * acknowledges the record, or the application's `for await` loop requests the next record.
 */
export interface ProcessContext {
  readonly clientId: string;
  readonly group: string | undefined;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly key: unknown;
  /** Whether the value is null. */
  readonly tombstone: boolean;
  readonly headers: Iterable<readonly [string, Uint8Array | null]>;
  error?: unknown;
}

/** Traces an offset commit. */
export interface CommitContext {
  readonly clientId: string;
  readonly group: string;
  readonly offsets: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
  }[];
  error?: unknown;
}

/** Published for each partition that has records in a fetch response. */
export interface FetchedMessage {
  readonly clientId: string;
  readonly group: string | undefined;
  readonly topic: string;
  readonly partition: number;
  readonly records: number;
  readonly bytes: number;
  /** The partition's high watermark. Undefined for share consumers. */
  readonly highWatermark: number | undefined;
}

/** Published when a group member's assignment changes. */
export interface RebalanceMessage {
  readonly clientId: string;
  readonly group: string;
  readonly memberId: string;
  readonly generation: number;
  readonly assigned: readonly { readonly topic: string; readonly partition: number }[];
  readonly revoked: readonly { readonly topic: string; readonly partition: number }[];
  readonly lost: readonly { readonly topic: string; readonly partition: number }[];
}

/** Published when a consumer moves a partition's position on its own, which can skip or repeat records. */
export interface OffsetResetMessage {
  readonly clientId: string;
  readonly group: string | undefined;
  readonly topic: string;
  readonly partition: number;
  /** `no-committed-offset` means that the group or the partition is new, or that the offset has expired. */
  readonly reason: 'no-committed-offset' | 'out-of-range' | 'log-truncated' | 'topic-recreated';
  /** The position before the reset, or undefined if the consumer had none. */
  readonly previousOffset: number | undefined;
  /** The next offset to deliver. */
  readonly offset: number;
  /** A sentence that describes the reset and its consequence. */
  readonly message: string;
}

/** Published when processing a record fails or is slow. */
export interface ProcessingMessage {
  readonly clientId: string;
  readonly group: string | undefined;
  /**
   * `retry`: the handler is called again after `delay` ms. `skipped` and `dead-lettered`: the record counts
   * as processed. `stopped`: the run fails. `stalled`: the handler is still running.
   */
  readonly event: 'retry' | 'skipped' | 'dead-lettered' | 'stopped' | 'stalled';
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly key: unknown;
  /** Number of handler calls so far. It is 0 if deserialization failed. */
  readonly attempts: number;
  /**
   * A duration in ms. For `retry`, the time until the next call. For `stalled`, the time since the call
   * started.
   */
  readonly delay?: number;
  readonly error?: unknown;
}

/** Published when a connection opens, fails or closes. */
export interface ConnectionMessage {
  readonly clientId: string;
  readonly event: 'connected' | 'failed' | 'closed';
  readonly host: string;
  readonly port: number;
  readonly error?: unknown;
}

export const requestChannel: TracingChannel<RequestContext, RequestContext> =
  tracingChannel('moldau.request');
export const sendChannel: TracingChannel<SendContext, SendContext> = tracingChannel('moldau.send');
export const processChannel: TracingChannel<ProcessContext, ProcessContext> =
  tracingChannel('moldau.process');
export const commitChannel: TracingChannel<CommitContext, CommitContext> = tracingChannel('moldau.commit');
export const fetchChannel: Channel<unknown, FetchedMessage> = channel('moldau.fetch');
export const rebalanceChannel: Channel<unknown, RebalanceMessage> = channel('moldau.rebalance');
export const offsetResetChannel: Channel<unknown, OffsetResetMessage> = channel('moldau.reset');
export const processingChannel: Channel<unknown, ProcessingMessage> = channel('moldau.processing');
export const connectionChannel: Channel<unknown, ConnectionMessage> = channel('moldau.connection');
