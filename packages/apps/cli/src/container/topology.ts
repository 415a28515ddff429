// Detects configs that describe one node of a multi-node Kafka cluster. Moldau has no KRaft quorum and does
// not use ZooKeeper, so each such container would become an independent broker with its own topics.
//
// Invariant: cluster mode accepts every broker, because PostgreSQL connects the processes.
import type { Environment } from '@moldau/primitives/config';
import { DOCUMENTATION } from './container.ts';

/** Returns an error message if the container cannot do the job that its configs describe. */
export function findTopologyError(
  configs: ReadonlyMap<string, string>,
  environment: Environment,
  isCluster: boolean,
): string | undefined {
  const roles = splitList(configs.get('process.roles'));
  if (roles.length === 1 && roles[0] === 'controller')
    return `process.roles is "controller", but Moldau has no controller nodes. Remove this container. ${DOCUMENTATION}`;
  if (isCluster) return undefined;
  const evidence = findKraftCluster(configs, environment, roles) ?? findZooKeeperCluster(configs);
  if (evidence === undefined) return undefined;
  return (
    `This container is configured as one node of a multi-node Kafka cluster: ${evidence.reason}. Moldau ` +
    'brokers do not form a cluster this way, so each container would have separate topics. Either keep one ' +
    `container and remove ${evidence.remove} from it, or set MOLDAU_CLUSTER to a PostgreSQL URL on ` +
    `every broker to run in cluster mode. ${DOCUMENTATION}`
  );
}

interface Evidence {
  readonly reason: string;
  /** The config to remove if this container is the only broker. */
  readonly remove: string;
}

function findKraftCluster(
  configs: ReadonlyMap<string, string>,
  environment: Environment,
  roles: readonly string[],
): Evidence | undefined {
  const quorums = {
    'controller.quorum.voters': configs.get('controller.quorum.voters'),
    'controller.quorum.bootstrap.servers': configs.get('controller.quorum.bootstrap.servers'),
    KAFKA_INITIAL_CONTROLLERS: environment['KAFKA_INITIAL_CONTROLLERS'],
  };
  for (const [name, value] of Object.entries(quorums)) {
    const { length } = splitList(value);
    if (length > 1) return { reason: `${name} lists ${length} controllers`, remove: name };
  }
  if (roles.length === 1 && roles[0] === 'broker')
    return {
      reason: 'process.roles is "broker", so the controller is another node',
      remove: 'process.roles',
    };
  const voter = /^\s*(\d+)@/.exec(quorums['controller.quorum.voters'] ?? '')?.[1];
  const id = configs.get('node.id') ?? configs.get('broker.id');
  if (voter === undefined || id === undefined || Number(voter) === Number(id)) return undefined;
  return {
    reason: `the controller is node ${voter}, and this is node ${id}`,
    remove: 'controller.quorum.voters',
  };
}

/** ZooKeeper configs do not list the other brokers, so this relies on ids and replication factors. */
function findZooKeeperCluster(configs: ReadonlyMap<string, string>): Evidence | undefined {
  if (!configs.has('zookeeper.connect')) return undefined;
  const name = ['broker.id', 'offsets.topic.replication.factor', 'default.replication.factor'].find(
    (each) => Number(configs.get(each)) > 1,
  );
  return name === undefined
    ? undefined
    : {
        reason: `zookeeper.connect is set, and ${name} is ${configs.get(name)}`,
        remove: 'zookeeper.connect',
      };
}

function splitList(text: string | undefined): string[] {
  return (text ?? '')
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}
