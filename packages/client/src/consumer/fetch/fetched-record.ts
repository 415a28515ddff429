// The record object that the application receives. Its fields are plain own properties, so it can be spread,
// logged and compared. All records have the same shape, which keeps V8 fast.
//
// Invariants: with copying serdes (string, JSON, numbers), a record retains no fetched bytes unless it has
// headers that were never read.

import type { ConsumerRecord, Headers } from '../../record.ts';

export class FetchedRecord<Name extends string = string, K = unknown, V = unknown> implements ConsumerRecord<
  Name,
  K,
  V
> {
  readonly topic: Name;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: K;
  readonly value: V;
  readonly headers: Headers;
  readonly leaderEpoch: number;

  // oxlint-disable-next-line eslint/max-params -- an options object would cost one allocation per record
  constructor(
    topic: Name,
    partition: number,
    offset: number,
    timestamp: number,
    key: K,
    value: V,
    headers: Headers,
    leaderEpoch: number,
  ) {
    this.topic = topic;
    this.partition = partition;
    this.offset = offset;
    this.timestamp = timestamp;
    this.key = key;
    this.value = value;
    this.headers = headers;
    this.leaderEpoch = leaderEpoch;
  }
}
