// Reads the watermarks that the tasks of a @moldau/streams application commit with their offsets.
//
// Invariant: any member of a group controls the metadata of its offsets, so invalid metadata is ignored.
import { z } from '@hono/zod-openapi';
import type { TopicPartition } from '@moldau/client';
import type { TaskWatermark } from './group-contract.ts';

const Report = z.object({ watermark: z.number().optional(), heldBy: z.string().optional() });
const Metadata = z.object({ progress: z.object({ report: Report }) });

/** Returns one row for each task. */
export function toWatermarks(
  offsets: readonly (TopicPartition & { readonly metadata: string })[],
): TaskWatermark[] {
  return offsets.flatMap(({ topic, partition, metadata }) => {
    const parsed = Metadata.safeParse(parseJson(metadata));
    if (!parsed.success) return [];
    const { watermark = null, heldBy = null } = parsed.data.progress.report;
    return { topic, partition, watermark, heldBy };
  });
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
