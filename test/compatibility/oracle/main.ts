// `npm run suite -- oracle`: does the same on a new Apache Kafka and a new Moldau, and compares the results.
// Kafka's behavior is authoritative where its documentation is silent. The parts are:
//
// - requests: sends raw requests, and compares the responses field by field.
// - group-tools: compares the output of Kafka's group tools.
// - java-api: compares the result of every method of Java's Admin and consumers.
//
// Each part lists all topics or groups and changes the broker's configs, so it needs its own servers.
//
// Some cases must reach a server before a timer expires there, such as a record lock of one second. A busy
// machine can miss that on either server. A part with differences is therefore repeated on new servers, and
// a case fails only if it differs in every attempt.
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { compareGroupTools } from './compare-group-tools.ts';
import { compareRequests } from './compare-requests.ts';
import { compareJavaApi } from './java-api/compare-java-api.ts';
import type { Comparison } from './servers.ts';

const PARTS = ['requests', 'group-tools', 'java-api'] as const;
type Part = (typeof PARTS)[number];

const COMPARISONS: Readonly<Record<Part, Comparison>> = {
  requests: compareRequests,
  'group-tools': compareGroupTools,
  'java-api': compareJavaApi,
};

const suite = new Suite('oracle', {
  only: flag.choices('the parts', PARTS),
  attempts: flag.integer('how often a part with differences runs', 3),
});

async function attempt(part: Part): ReturnType<Comparison> {
  await using cleanup = suite.cleanup.use(new AsyncDisposableStack());
  return await COMPARISONS[part]({ cleanup, scratchDirectory: () => suite.scratchDirectory() });
}

async function compare(part: Part) {
  let { summary, differences } = await attempt(part);
  for (let count = 1; count < suite.flags.attempts && differences.length > 0; count++) {
    for (const { name, detail } of differences) print(`suspected ${name}: ${detail}`);
    const repeated = await attempt(part);
    const earlier = new Set(differences.map(({ name }) => name));
    differences = repeated.differences.filter(({ name }) => earlier.has(name));
    summary = repeated.summary;
  }
  return { summary, violations: differences.map(({ name, detail }) => `${name}: ${detail}`) };
}

await suite.run(async () => {
  for (const part of suite.flags.only) await suite.test(part, () => compare(part), { only: part });
});
