// One instance of the workload's application: `node instance.ts BOOTSTRAP STATE_DIRECTORY`.
import { connect, deadLetter } from '@moldau/client';
import { createLogger, formatLogEvent } from '@moldau/client/logger';
import { streams } from '@moldau/streams';
import { defineWorkload, Workload } from '@moldau/streams/test-support';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';

const [bootstrap = '', stateDirectory = ''] = process.argv.slice(2);
const app = streams(connect({ brokers: bootstrap.split(',') }), {
  id: 'shop',
  stateDirectory,
  onFailure: deadLetter(Workload.deadLetterTopic),
  logger: createLogger((_, fields, message) => {
    if (fields.event !== 'streams.record_failed') console.error(formatLogEvent(fields, message));
  }),
});
defineWorkload(app, () => stimulusDelay(1));
await app.start();
console.log('READY instance');
