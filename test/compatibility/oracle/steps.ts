// All steps, in order. Both servers get the same requests, except for IDs taken from their own earlier
// responses.
import type { Step } from './step.ts';
import { access } from './steps/acls-and-users.ts';
import { batches } from './steps/batches.ts';
import { brokerConfigs } from './steps/broker-configs.ts';
import { clientMetrics } from './steps/client-metrics.ts';
import { configs } from './steps/configs.ts';
import { consumerGroups } from './steps/consumer-groups.ts';
import { finalSteps } from './steps/final-steps.ts';
import { features } from './steps/features.ts';
import { groupConfigs } from './steps/group-configs.ts';
import { groups } from './steps/groups.ts';
import { kafka44 } from './steps/kafka-4-4.ts';
import { producing } from './steps/producing.ts';
import { quorum } from './steps/quorum.ts';
import { quotas } from './steps/quotas.ts';
import { reading } from './steps/reading.ts';
import { reassignments } from './steps/reassignments.ts';
import { shareGroups } from './steps/share-groups.ts';
import { streamsGroups } from './steps/streams-groups.ts';
import { topics } from './steps/topics.ts';
import { transactions } from './steps/transactions.ts';
import { transactionsInPartitions } from './steps/transactions-in-partitions.ts';

export const STEPS: readonly Step[] = [
  ...topics,
  ...configs,
  ...brokerConfigs,
  ...groupConfigs,
  ...clientMetrics,
  ...features,
  ...quorum,
  ...producing,
  ...reading,
  ...batches,
  ...transactionsInPartitions,
  ...transactions,
  ...groups,
  ...consumerGroups,
  ...shareGroups,
  ...streamsGroups,
  ...kafka44,
  ...reassignments,
  ...quotas,
  ...access,
  ...finalSteps,
];
