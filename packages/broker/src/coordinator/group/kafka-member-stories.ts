// Runs consumer, share or streams group scenarios against a real broker and prints the transcripts in golden
// file format. The broker needs the topics `orders` and `payments` with 3 partitions each, and the config
// listed in the calling kafka-*-scenarios.ts.
import { setTimeout as sleep } from 'node:timers/promises';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/generated/find-coordinator.ts';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
} from '@moldau/protocol/generated/metadata.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import type { Asks } from '../story-client.ts';
import type { MemberStage, MemberTranscript, OffsetCoordinator } from './member-transcript.ts';

const TIME_SCALE = 5;

/** Triggers creation of `__consumer_offsets` and waits until it has leaders. */
export async function findCoordinator(over: Asks): Promise<void> {
  const find = over(findCoordinatorRequest, findCoordinatorResponse);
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
export async function tellMemberStories<
  Coordinator extends OffsetCoordinator,
  Transcript extends MemberTranscript<Coordinator>,
>(
  over: Asks,
  coordinator: Coordinator,
  {
    scenarios,
    part,
    quietMs = 0,
  }: {
    readonly scenarios: Readonly<Record<string, (transcript: Transcript) => Promise<void>>>;
    readonly part: string;
    readonly quietMs?: number;
  },
  transcriptOf: (stage: MemberStage<Coordinator>, groupId: string) => Transcript,
): Promise<void> {
  await findCoordinator(over);
  const { topics } = await over(metadataRequest, metadataResponse)(newMetadataRequest({ topics: null }), {
    apiVersion: 12,
  });
  const stage: MemberStage<Coordinator> = {
    coordinator,
    quiet: () => sleep(quietMs),
    pass: (ms) => sleep(ms),
    timeScale: TIME_SCALE,
    topicIdOf(topic) {
      const found = topics.find((other) => other.name === topic);
      return found === undefined ? '' : uuidToString(found.topicId);
    },
  };
  const run = Date.now();
  const stories = await Promise.all(
    Object.entries(scenarios)
      .filter(([name]) => name.includes(part))
      .map(async ([name, scenario], at) => {
        const transcript = transcriptOf(stage, `scenario-${run}-${at}-`);
        await scenario(transcript);
        return `## ${name}\n${transcript.read()}\n`;
      }),
  );
  process.stdout.write(stories.join('\n'), () => process.exit(0));
}
