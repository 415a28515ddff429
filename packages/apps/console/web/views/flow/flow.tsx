// The data flow: the graph of the cluster, or with `?topic=NAME` the partitions of one topic.
import { useUrlState } from '../../data/url-state.ts';
import { ClusterFlow } from './cluster-flow.tsx';
import { TopicLogs } from './topic-logs.tsx';
import './flow.css';

export default function Flow() {
  const [{ topic }] = useUrlState({ topic: '' });
  return topic === '' ? <ClusterFlow /> : <TopicLogs key={topic} topic={topic} />;
}
