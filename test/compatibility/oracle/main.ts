// `npm run suite -- oracle`: does the same on a new Apache Kafka and a new Moldau, and compares the results.
// Kafka's behavior is authoritative where its documentation is silent. See README.md.
//
// Each part lists all topics or groups and changes the broker's configs, so it needs its own servers.
import { flag } from '../../harness/flags.ts';
import { Suite } from '../../harness/suite.ts';
import { compareGroupTools } from './compare-group-tools.ts';
import { compareRequests, recordResponses } from './compare-requests.ts';
import { compareJavaApi } from './java-api/compare-java-api.ts';
import type { Comparison, Resources } from './servers.ts';

const PARTS = ['requests', 'group-tools', 'java-api'] as const;

const COMPARISONS: Readonly<Record<(typeof PARTS)[number], Comparison>> = {
  requests: compareRequests,
  'group-tools': compareGroupTools,
  'java-api': compareJavaApi,
};

const suite = new Suite('oracle', {
  only: flag.choices('the parts', PARTS),
  record: flag.boolean("writes Kafka's responses to kafka-responses.txt, and runs nothing else"),
});

async function withResources<T>(run: (resources: Resources) => Promise<T>): Promise<T> {
  await using cleanup = suite.cleanup.use(new AsyncDisposableStack());
  return await run({ cleanup, scratchDirectory: () => suite.scratchDirectory() });
}

await suite.run(async () => {
  const { only, record } = suite.flags;
  if (record) await suite.test('record', () => withResources(recordResponses));
  else
    for (const part of only) await suite.test(part, () => withResources(COMPARISONS[part]), { only: part });
});
