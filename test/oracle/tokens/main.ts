// `node tools/run.mjs test/oracle/tokens/main.ts`: runs the delegation token scenario against a real Kafka
// and records its responses in kafka-responses.txt.
import { withSecuredKafka } from '../ask-locked-kafka.ts';
import { writeResponses } from '../kept-answers.ts';
import { connectPrincipals } from './people.ts';
import { runScenario } from './story.ts';

const responses = await withSecuredKafka((server) => runScenario(connectPrincipals(server)));
writeResponses(new URL('kafka-responses.txt', import.meta.url), responses);
