// Maps the names in `--systems` to the systems under test.
import { resolve } from 'node:path';
import type { ComparisonOptions } from '../options.ts';
import { kafka, kafkaCluster, kafkaFsync, type KafkaHome } from './kafka.ts';
import { moldau, moldauBefore, moldauCluster, moldauWithoutFsync } from './moldau.ts';
import type { System } from './system.ts';

/** With `--before`, each Moldau system is followed by the same system from the other checkout. */
export function selectSystems(root: string, home: KafkaHome, options: ComparisonOptions): System[] {
  const before = options.before === undefined ? undefined : resolve(options.before);
  const warmUpPostgres = options.scale >= 1;
  const cluster = (loopback: boolean) => (): System[] => [
    moldauCluster(root, { loopback, warmUpPostgres }),
    ...(before === undefined ? [] : [moldauCluster(root, { loopback, warmUpPostgres, before })]),
  ];
  const known = {
    moldau: () => [moldau(root), ...(before === undefined ? [] : [moldauBefore(before)])],
    'moldau-os': () => [moldauWithoutFsync(root)],
    kafka: () => [kafka(home)],
    'kafka-fsync': () => [kafkaFsync(home)],
    'moldau-cluster': cluster(false),
    'moldau-loopback': cluster(true),
    'kafka-cluster': () => [kafkaCluster(home)],
  };
  return options.systems.flatMap((name) => known[name]());
}
