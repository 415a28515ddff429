// Implements `writable()` as a web WritableStream, which `pipeTo()`, `pipeline()` and `Writable.fromWeb()`
// all accept.
//
// Invariants:
// - A write completes when its record is in a batch, so the producer's buffer provides the backpressure.
// - `close()` waits for all acknowledgements.
// - A failed record fails the stream at the next write or at `close()`.

import type { AnyTopic } from '../topic.ts';
import type { RecordGroup } from './batch/record-group.ts';
import type { RecordSink } from './send-many.ts';
import type { AnyRecord } from './record-bytes.ts';

/** Number of records that the stream itself buffers. */
const STREAM_HIGH_WATER_MARK = 1024;

export function recordStream<Record>(
  sink: RecordSink,
  topic: AnyTopic | string,
  group: RecordGroup,
  wakeSender: () => void,
): WritableStream<Record> {
  return new WritableStream<Record>(
    {
      write(record) {
        if (group.failure !== undefined) throw group.failure;
        return sink.offer(topic, record as AnyRecord, group);
      },
      async close() {
        wakeSender();
        await group.settled();
        if (group.failure !== undefined) throw group.failure;
      },
    },
    new CountQueuingStrategy({ highWaterMark: STREAM_HIGH_WATER_MARK }),
  );
}
