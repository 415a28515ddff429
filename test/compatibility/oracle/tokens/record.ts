// `node tools/run.mjs test/compatibility/oracle/tokens/record.ts`: runs the delegation token scenario against
// a real Kafka and records its responses in kafka-responses.txt.
import { writeResponses } from '../recorded-responses.ts';
import { withSecuredKafka } from '../secured-kafka.ts';
import { connectPrincipals, runScenario } from './scenario.ts';

const responses = await withSecuredKafka((server) => runScenario(connectPrincipals(server)));
writeResponses(new URL('kafka-responses.txt', import.meta.url), responses);
