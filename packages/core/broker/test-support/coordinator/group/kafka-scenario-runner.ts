// Runs consumer, share or streams group scenarios against a real broker and prints the transcripts in golden
// file format. The broker needs the topics `orders` and `payments` with 3 partitions each, and the config
// listed in the calling kafka-*-scenarios.ts.
import { setTimeout as sleep } from 'node:timers/promises';
import { ErrorCode, uuidToString } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import type { SenderFactory } from '../scenario-client.ts';
import type { ModernGroupEnv, ModernGroupTranscript, OffsetCoordinator } from './modern-group-transcript.ts';

const TIME_SCALE = 5;

/** Triggers creation of `__consumer_offsets` and waits until it has leaders. */
export async function findCoordinator(senderFor: SenderFactory): Promise<void> {
  const find = senderFor(findCoordinatorRequest, findCoordinatorResponse);
  for (;;) {
    const request = newFindCoordinatorRequest({ keyType: 0, coordinatorKeys: ['any'] });
    const { coordinators } = await find(request, { apiVersion: 4 });
    if (coordinators[0]?.errorCode === ErrorCode.NONE) break;
    await sleep(500);
  }
  await sleep(3_000);
}

/**
 * @param filter only scenarios whose names contain this text are run
 * @param idleMs how long to wait for the broker's background work
 */
export async function runScenariosOnBroker<
  Coordinator extends OffsetCoordinator,
  Transcript extends ModernGroupTranscript<Coordinator>,
>(
  senderFor: SenderFactory,
  coordinator: Coordinator,
  {
    scenarios,
    filter,
    idleMs = 0,
  }: {
    readonly scenarios: Readonly<Record<string, (transcript: Transcript) => Promise<void>>>;
    readonly filter: string;
    readonly idleMs?: number;
  },
  createTranscript: (env: ModernGroupEnv<Coordinator>, groupId: string) => Transcript,
): Promise<void> {
  await findCoordinator(senderFor);
  const { topics } = await senderFor(metadataRequest, metadataResponse)(
    newMetadataRequest({ topics: null }),
    {
      apiVersion: 12,
    },
  );
  const env: ModernGroupEnv<Coordinator> = {
    coordinator,
    waitUntilIdle: () => sleep(idleMs),
    advance: (ms) => sleep(ms),
    timeScale: TIME_SCALE,
    getTopicId(topic) {
      const found = topics.find((other) => other.name === topic);
      return found === undefined ? '' : uuidToString(found.topicId);
    },
  };
  const runId = Date.now();
  const transcripts = await Promise.all(
    Object.entries(scenarios)
      .filter(([name]) => name.includes(filter))
      .map(async ([name, scenario], index) => {
        const transcript = createTranscript(env, `scenario-${runId}-${index}-`);
        await scenario(transcript);
        return `## ${name}\n${transcript.read()}\n`;
      }),
  );
  process.stdout.write(transcripts.join('\n'), () => process.exit(0));
}
