// Faults of a mirror's source.
import { connect } from '@moldau/client';
import { alterMirror } from '@moldau/mirror/admin';
import { startTestMirror } from '../../harness/test-mirror.ts';
import type { Fault } from './fault.ts';

export const MIRROR_FAULTS: readonly Fault[] = [
  {
    name: 'mirror-source-down',
    on: ['local', 'cluster'],
    fires: ['MoldauMirrorLagging', 'MoldauMirrorIncomplete'],
    consequences: [],
    async inject(_, { kafka }) {
      // The mirror stays, so that the alerts must clear because it has recovered.
      const { source } = await startTestMirror(kafka, 'remote');
      await source.stop();
      return {
        labels: { MoldauMirrorLagging: { mirror: 'remote' }, MoldauMirrorIncomplete: { mirror: 'remote' } },
        remove: () => source.start(),
      };
    },
  },
  {
    name: 'mirrored-topic-deleted',
    on: ['local', 'cluster'],
    fires: ['MoldauMirrorStopped'],
    consequences: [],
    async inject(_, { kafka }) {
      const topic = 'old.returns';
      const { source } = await startTestMirror(kafka, 'old');
      await using client = connect(source.connection);
      await client.admin.topics.delete(topic);
      return {
        labels: { MoldauMirrorStopped: { mirror: 'old', topic } },
        remove: () =>
          alterMirror(kafka.cluster, { name: 'old', operation: 'delete-copy', selectedTopics: [topic] }),
      };
    },
  },
];
