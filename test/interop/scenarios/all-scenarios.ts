// The scenarios that every client runs. `allScenarios` lists them in the order of the result table.
import type { Scenario } from '../scenario.ts';
import { addPartitions } from './add-partitions.ts';
import { commitAndResume, readAgain } from './commit-and-resume.ts';
import { createTopic } from './create-topic.ts';
import { roundTrips } from './round-trip.ts';
import { seekByTime } from './seek-by-time.ts';
import { rebalanceAfterCrash } from './sudden-death.ts';

export const allScenarios: readonly Scenario[] = [
  createTopic,
  ...roundTrips,
  commitAndResume,
  readAgain,
  seekByTime,
  rebalanceAfterCrash,
  addPartitions,
];
