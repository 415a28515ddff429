// The entry point of `moldau cluster status` and `moldau cluster decommission`.

export {
  clusterStatus,
  type ClusterStatus,
  hasCluster,
  probeProblems,
  type ProcessStatus,
  statusProblems,
} from './cluster-status.ts';
export { decommission } from './decommission.ts';
