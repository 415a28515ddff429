// Reports Kafka's replica manager, controller, log size and topic traffic metrics, from one pass over the
// metadata image.
//
// Invariants:
// - A partition is counted only by the process that leads it. A leaderless partition and the cluster-wide
//   totals are counted only by the process of the live broker with the lowest ID.
// - A process without a valid lease counts no partitions and is not the controller. Its image is stale.
// - A topic that is not in the image has no series.
import type { ProcessContext } from '../api/context.ts';
import type { BrokerCollection } from '../instrumentation/metrics/catalog.ts';

/** The number of partitions counted between two checks of the time slice. */
const PARTITIONS_PER_STEP = 64;

/** @param brokerIds the brokers of this process */
export async function collectPartitionMetrics(
  out: BrokerCollection,
  {
    metadata: { image },
    partitions,
    holdsLease,
  }: Pick<ProcessContext, 'metadata' | 'partitions' | 'holdsLease'>,
  brokerIds: readonly number[],
): Promise<void> {
  const brokers = new Map(brokerIds.map((id) => [id, new BrokerCounts()]));
  const liveBrokers = holdsLease() ? brokers : new Map<number, BrokerCounts>();
  const cluster = { partitions: 0, leaderless: 0, imbalanced: 0, deadBrokers: new Set<number>() };
  let unavailable = 0;
  for (const topic of image.topics.values()) {
    const led = { partitions: 0, replicas: 0, underMinIsr: 0, atMinIsr: 0 };
    for (const [index, { leader, replicas, isr }] of topic.partitions.entries()) {
      if (++cluster.partitions % PARTITIONS_PER_STEP === 0) await out.yieldIfNeeded();
      if (leader < 0) cluster.leaderless += 1;
      else if (leader !== replicas[0]) cluster.imbalanced += 1;
      for (const id of replicas) {
        const replica = liveBrokers.get(id);
        if (replica !== undefined) replica.replicas += 1;
        if (!image.brokers.has(id)) cluster.deadBrokers.add(id);
      }
      const broker = liveBrokers.get(leader);
      if (broker === undefined) continue;
      led.partitions += 1;
      led.replicas += replicas.length;
      broker.leaders += 1;
      if (isr.length < replicas.length) broker.underReplicated += 1;
      const partition = partitions.get(topic.id, index);
      if (partition === undefined || partition.log.offlineError !== undefined) {
        unavailable += 1;
        continue;
      }
      out.set('kafka_log_log_size', partition.log.sizeInBytes, topic.name, index);
      const { minInsyncReplicas } = partition.config;
      if (isr.length > minInsyncReplicas) continue;
      const state = isr.length < minInsyncReplicas ? 'underMinIsr' : 'atMinIsr';
      broker[state] += 1;
      led[state] += 1;
    }
    partitions.traffic(topic.id)?.collect(out, topic.name, led.partitions > 0);
    if (led.partitions === 0) continue;
    out.set('kafka_cluster_partition_replicascount', led.replicas, topic.name);
    out.set('kafka_cluster_partition_underminisr', led.underMinIsr, topic.name);
    out.set('kafka_cluster_partition_atminisr', led.atMinIsr, topic.name);
  }
  for (const [id, counts] of brokers) {
    out.set('kafka_server_replicamanager_leadercount', counts.leaders, id);
    out.set('kafka_server_replicamanager_partitioncount', counts.replicas, id);
    out.set('kafka_server_replicamanager_underreplicatedpartitions', counts.underReplicated, id);
    out.set('kafka_server_replicamanager_underminisrpartitioncount', counts.underMinIsr, id);
    out.set('kafka_server_replicamanager_atminisrpartitioncount', counts.atMinIsr, id);
  }
  const isController = liveBrokers.has(Math.min(...image.brokers.keys()));
  const once = (value: number): number => (isController ? value : 0);
  out.set('kafka_controller_kafkacontroller_activecontrollercount', once(1));
  out.set('kafka_controller_kafkacontroller_offlinepartitionscount', once(cluster.leaderless) + unavailable);
  out.set('kafka_controller_kafkacontroller_activebrokercount', once(image.brokers.size));
  out.set('kafka_controller_kafkacontroller_fencedbrokercount', once(cluster.deadBrokers.size));
  out.set('kafka_controller_kafkacontroller_globaltopiccount', once(image.topics.size));
  out.set('kafka_controller_kafkacontroller_globalpartitioncount', once(cluster.partitions));
  out.set('kafka_controller_kafkacontroller_preferredreplicaimbalancecount', once(cluster.imbalanced));
  out.add('kafka_controller_controllerstats_uncleanleaderelections_total', 0);
  out.set('kafka_log_logmanager_offlinelogdirectorycount', 0);
}

class BrokerCounts {
  leaders = 0;
  replicas = 0;
  underReplicated = 0;
  underMinIsr = 0;
  atMinIsr = 0;
}
