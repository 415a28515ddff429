// Adapts a SinkWriter to the PartitionWriter interface, so that the runtime has one code path for all sinks.

import type { TopicPartition } from '@moldau/client';
import type { GatheringTarget, PartitionWriter, RecordTarget, Refuse, SinkRecord } from '../connector.ts';
import { inHalves } from './in-halves.ts';

export function gathering(target: RecordTarget | GatheringTarget): GatheringTarget {
  if ('openPartition' in target) return target;
  return {
    openPartition: (_partition: TopicPartition, signal: AbortSignal) =>
      Promise.resolve(new DirectWriter(target, signal)),
    close: () => target.close?.(),
  };
}

class DirectWriter implements PartitionWriter {
  readonly position = 0;
  readonly #target: RecordTarget;
  readonly #signal: AbortSignal;
  #records: readonly SinkRecord[] = [];
  #next = 0;
  #refuse: Refuse = () => {};

  constructor(target: RecordTarget, signal: AbortSignal) {
    this.#target = target;
    this.#signal = signal;
  }

  take(records: readonly SinkRecord[], next: number, refuse: Refuse): Promise<void> {
    this.#records = records;
    this.#next = next;
    this.#refuse = refuse;
    return Promise.resolve();
  }

  async settle(): Promise<number> {
    if (this.#records.length > 0) {
      // Rejections are reported only after a successful attempt, because a retry reports them again.
      const rejected = new Map<SinkRecord, unknown>();
      const attempt = async (records: readonly SinkRecord[]): Promise<void> => {
        const found = new Map<SinkRecord, unknown>();
        const refuse: Refuse = (record, why) => void found.set(record, why);
        await this.#target.write(records, { refuse, signal: this.#signal });
        for (const [record, why] of found) rejected.set(record, why);
      };
      await inHalves(this.#records, attempt, (record, why) => rejected.set(record, why));
      for (const [record, why] of rejected) this.#refuse(record, why);
      this.#records = [];
    }
    return this.#next;
  }

  discard(): Promise<void> {
    this.#records = [];
    return Promise.resolve();
  }
}
