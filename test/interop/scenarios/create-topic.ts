// Creates a topic with 3 partitions and checks its metadata.
import { pollUntil } from '../deadline.ts';
import type { Scenario, ScenarioContext } from '../scenario.ts';

export const createTopic: Scenario = {
  name: 'create topic',
  async run(context) {
    await newTopic(context, 'created');
  },
};

/** Creates a topic with 3 partitions and waits until the client sees them. */
export async function newTopic({ client, uniqueName }: ScenarioContext, prefix: string): Promise<string> {
  const topic = uniqueName(prefix);
  await client.createTopic(topic, 3);
  await pollUntil(
    `${topic} to have 3 partitions`,
    () => client.partitionCount(topic),
    (count) => count === 3,
  );
  return topic;
}
