// `npm run suite -- connect`: compares the worker with Kafka Connect, and sends every type and fuzzed records
// into every sink. The parts share one instance of each service. See README.md.
import { flag } from '../../harness/flags.ts';
import { KillableService, type ServiceName } from '../../harness/killable-service.ts';
import { Suite } from '../../harness/suite.ts';
import { checkFidelity } from './fidelity/fidelity.ts';
import { SEARCH_CASES, TestIndex } from './fidelity/search-cases.ts';
import { SEARCH_RACE_CASES } from './fidelity/search-race-cases.ts';
import { fuzzSinks } from './fuzz/fuzz.ts';
import { INPUTS } from './fuzz/records.ts';
import { SINKS } from './fuzz/sinks.ts';
import { runGuides } from './guides.ts';
import { checkParity, recordParity } from './parity/parity.ts';
import { compareRestApis, recordRestApi } from './rest/rest.ts';

const suite = new Suite('connect', {
  only: flag.choices('the parts', ['parity', 'rest', 'search', 'fidelity', 'fuzz', 'guides']),
  seed: flag.seed(),
  sinks: flag.choices('fidelity, fuzz: the sinks', Object.keys(SINKS)),
  cases: flag.integer('parity: generated cases of each kind', 300),
  show: flag.boolean('rest: prints every response'),
  record: flag.boolean("parity, rest: writes Kafka Connect's answers, and runs nothing else"),
  random: flag.integer('fidelity: random values for each type', 50, 0),
  update: flag.boolean('fidelity: updates the published matrix'),
  errors: flag.boolean('fidelity: prints the error of each rejected boundary value'),
  inputs: flag.choices('fuzz: the input formats', INPUTS),
  'inputs-per-sink': flag.integer('fuzz: how many of these formats each sink gets', INPUTS.length),
  seconds: flag.integer('fuzz: the duration; 0 ends after the last known attack', 600, 0),
});
const { flags } = suite;
const services = new Map<ServiceName, Promise<KillableService>>();

/** Returns the port of a service, and starts the service at its first use. */
async function servicePort(name: ServiceName): Promise<number> {
  if (!services.has(name))
    services.set(
      name,
      KillableService.start(name).then((service) => suite.cleanup.adopt(service, () => service.stop())),
    );
  return (await services.get(name)!).port;
}

const parts = {
  parity: () => checkParity(suite, flags),
  rest: () => compareRestApis(suite, flags),
  async search() {
    const port = await servicePort('opensearch');
    for (const [index, [name, run]] of Object.entries({ ...SEARCH_CASES, ...SEARCH_RACE_CASES }).entries())
      await suite.test(`search: ${name}`, () => run(new TestIndex(port, `case${index}`)), { only: 'search' });
  },
  fidelity: () => checkFidelity(suite, { ...flags, servicePort }),
  fuzz: () => fuzzSinks(suite, { ...flags, inputsPerSink: flags['inputs-per-sink'], servicePort }),
  async guides() {
    const run = () => runGuides(suite.scratchDirectory(), servicePort);
    await suite.test('guides: each project file has its effect', run, { only: 'guides' });
  },
};

const recorders: Readonly<Record<string, () => Promise<void>>> = {
  parity: recordParity,
  rest: () => recordRestApi(suite.scratchDirectory()),
};

await suite.run(async () => {
  for (const only of flags.only)
    if (!flags.record) await suite.setUp(only, parts[only], { only });
    else if (only in recorders) await suite.test(`record ${only}`, recorders[only]!, { only });
});
