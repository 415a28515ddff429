// The two versions of the shop's stream application.
//
//   version 1   events --> the ids of each group ------------------> totals
//   version 2   events --> the ids of each group, and their sum --+-> totals
//                                                                 +-> an aggregate of all groups --> summary
//
// Version 2 migrates the stored lists, and fills its new aggregate from the existing table.
import { json, string, type Topic, topic } from '@moldau/client';
import type { TopologyBuilder } from '@moldau/streams';

export type StreamVersion = 1 | 2;

export interface Summary {
  readonly count: number;
  readonly sum: number;
}

/** The state lists the ids instead of counting them, so that a lost record cannot hide a repeated one. */
export function defineStream(
  app: TopologyBuilder,
  events: Topic<string, string, Record<string, number>>,
  version: StreamVersion,
): void {
  const totals = topic('totals', { key: string(), value: json<number[]>() });
  const grouped = app
    .stream(events)
    .mapValues((event) => event['id']!)
    .groupBy((id) => `${id % 7}-${Math.floor(id / 1000)}`);
  if (version === 1)
    return grouped
      .aggregate({ name: 'ids', initial: (): number[] => [], add: (ids, id) => [...ids, id] })
      .to(totals);

  const groups = grouped.aggregate({
    name: 'ids',
    version: 2,
    migrate: (ids: number[]) => ({ ids, sum: ids.reduce((sum, id) => sum + id, 0) }),
    initial: () => ({ ids: [] as number[], sum: 0 }),
    add: ({ ids, sum }, id) => ({ ids: [...ids, id], sum: sum + id }),
  });
  groups.mapValues(({ ids }) => ids).to(totals);
  groups
    .groupBy(() => 'all')
    .aggregate({
      name: 'summary',
      initial: (): Summary => ({ count: 0, sum: 0 }),
      add: ({ count, sum }, group) => ({ count: count + group.ids.length, sum: sum + group.sum }),
      subtract: ({ count, sum }, group) => ({ count: count - group.ids.length, sum: sum - group.sum }),
    })
    .to(topic('summary', { key: string(), value: json<Summary>() }));
}
